// The dialogs for fault injection. Each fault is shown with the equivalent command, whose output says how to undo it.

import { clusterCommand } from "./commands.js";
import { openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { attempt, note } from "./parts.js";
import { live, post } from "./server.js";
import { t } from "./texts.js";

const LATENCY_MS = 100;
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
  });
}
