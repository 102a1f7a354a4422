// The dialogs for fault injection. Each fault is shown with the equivalent command, whose output says how to undo it.

import { clusterCommand } from "./commands.js";
import { openDialog, wholeNumber } from "./dialogs.js";
import { h } from "./dom.js";
import { attempt, note } from "./parts.js";
import { get, live, post } from "./server.js";
import { t } from "./texts.js";

const LATENCY_MS = 100;
const DEFAULT_SECONDS = 5;
const OUT_OF_ISR_DELAY_MS = 2500; // A follower with this fetch delay is removed from the ISR when producers are waiting for it.

/** Injects a fault immediately and shows the command's output. */
export async function injectFault(what, values = {}) {
  await attempt(async () => note((await post("api/faults", { what, ...values })).said));
}

/** Returns the command that does the same as a request to inject a fault. */
export function faultCommand({ what, node, from, to, delay }) {
  if (!what.startsWith("cut")) return clusterCommand(what, node !== undefined && ["--node", node], what === "wipe" && "--kill");
  return clusterCommand("partition", ["--from", from.join()], to && ["--to", to.join()], what === "cut-one-way" && "--one-way", delay && ["--delay", delay]);
}

/** Opens a dialog with the faults that have no button of their own. */
export function openFaultDialog(node) {
  const others = live.nodes.nodes.map((each) => each.id).filter((id) => id !== node.id);
  const controller = live.nodes.quorum.leader;
  const leaders = others.filter((id) => id !== controller);
  const networkFaults = [
    ["cut", { what: "cut", from: [node.id] }],
    ["mute", { what: "cut-one-way", from: [node.id], to: others }],
    ["deaf", { what: "cut-one-way", from: others, to: [node.id] }],
    ["late", { what: "cut", from: [node.id], delay: LATENCY_MS }],
    node.id !== controller && leaders.length > 0 && ["behind", { what: "cut-one-way", from: [node.id], to: leaders, delay: OUT_OF_ISR_DELAY_MS }],
  ];
  const choices = [...(others.length ? networkFaults.filter(Boolean) : []), ["wipe", { what: "wipe", node: node.id }]];
  openDialog({
    title: t("fault.title", { id: node.id }),
    values: { choice: 0 },
    button: t("fault.do"),
    dangerous: true,
    describe: (form) =>
      choices.map(([name], index) =>
        h("label", { class: "choice" }, h("input", { type: "radio", name: "fault", checked: form.values.choice === index, onchange: () => form.set("choice", index) }), h("b", null, t(`fault.${name}`)), h("span", null, t(`fault.${name}.what`))),
      ),
    equivalent: (values) => faultCommand(choices[values.choice][1]),
    act: async (values) => note((await post("api/faults", choices[values.choice][1])).said),
    secondary: { button: t("fault.all"), act: () => openAnyFaultDialog(node) },
  });
}

/** Replaces the open dialog with one for any fault or scenario. These end by themselves, so the dialog does not wait for them. */
async function openAnyFaultDialog(node) {
  const { kinds, scenarios } = await get("api/fault-kinds");
  const entries = new Map([...scenarios, ...kinds].map((each) => [each.name, each]));
  const textOf = (name) => (entries.get(name).example ?? name).replace(/ any\b/, ` n${node.id}`);
  const isScenario = (values) => entries.has(values.fault.trim()) && !entries.get(values.fault.trim()).example;
  const values = { name: "stall", fault: textOf("stall"), seconds: DEFAULT_SECONDS };
  document.querySelector("dialog").close();
  openDialog({
    title: t("fault.all"),
    values,
    button: t("fault.do"),
    dangerous: true,
    describe: (form) => [
      form.select(t("fault.kind"), "name", [...entries.keys()], (name) => (values.fault = textOf(name))),
      h("p", { key: "summary", lang: "en" }, entries.get(values.name).summary),
      form.input(t("fault.text"), "fault", { required: true }),
      !isScenario(values) && form.input(t("fault.seconds"), "seconds", wholeNumber()),
    ],
    equivalent: () => clusterCommand("inject", values.fault.trim(), !isScenario(values) && ["--time", values.seconds]),
    act: () => void injectFault("inject", { fault: values.fault, seconds: values.seconds }),
  });
}
