// Fault injection and leader moves. Each fault is shown with the equivalent command, whose output says how to undo it.

import { h } from "./dom.js";
import { partitions } from "./health.js";
import { openDialog, command, attempt, make, note } from "./parts.js";
import { live, post } from "./server.js";
import { t } from "./texts.js";

const LATENCY_MS = 100;
const OUT_OF_ISR_DELAY_MS = 2500; // A follower with this fetch delay is removed from the ISR when producers are waiting for it.

/** Injects a fault immediately and shows the command's output. */
export async function injectFault(what, values = {}) {
  await attempt(async () => note((await post("api/faults", { what, ...values })).said));
}

/** Opens a dialog with the faults that have no button of their own. */
export function openFaultDialog(node) {
  const others = live.nodes.nodes.map((each) => each.id).filter((id) => id !== node.id);
  const controller = live.nodes.quorum.leader;
  const leaders = others.filter((id) => id !== controller);
  const choices = [
    ["cut", { from: [node.id] }, make("partition", { A: node.id })],
    ["cut-one-way", { from: [node.id], to: others }, make("partition", { A: node.id, B: others, ONE_WAY: 1 }), "mute"],
    ["cut-one-way", { from: others, to: [node.id] }, make("partition", { A: others, B: node.id, ONE_WAY: 1 }), "deaf"],
    ["cut", { from: [node.id], delay: LATENCY_MS }, make("partition", { A: node.id, DELAY: LATENCY_MS }), "late"],
    node.id !== controller && leaders.length > 0 && ["cut-one-way", { from: [node.id], to: leaders, delay: OUT_OF_ISR_DELAY_MS }, make("partition", { A: node.id, B: leaders, ONE_WAY: 1, DELAY: OUT_OF_ISR_DELAY_MS }), "behind"],
    ["wipe", { node: node.id }, make("wipe", { NODE: node.id, KILL: 1 })],
  ].filter(Boolean);
  openDialog({
    title: t("fault.title", { id: node.id }),
    values: { choice: 0 },
    button: t("fault.do"),
    dangerous: true,
    describe: (values, change) =>
      choices.map(([what, , text, name = what], index) =>
        h("label", { class: "field choice" }, h("span", null, h("input", { type: "radio", name: "fault", checked: values.choice === index, onchange: () => change("choice", index) }), " ", h("b", null, t(`fault.${name}`)), " ", t(`fault.${name}.what`, { id: node.id })), command(text)),
      ),
    act: async (values) => {
      const [what, body] = choices[values.choice];
      note((await post("api/faults", { what, ...body })).said);
    },
  });
}

/** Opens a dialog that moves the leadership of a partition to another in-sync replica. */
export function moveLeader(topic, index) {
  const partition = partitions().find((each) => each.topic === topic && each.index === index);
  const others = partition.isr.filter((id) => id !== partition.leader);
  if (!others.length) return note(t("lead.nobody"), "bad");
  return openDialog({
    title: t("lead.title", { partition: `${topic}-${index}` }),
    values: { node: others[0] },
    button: t("lead.do"),
    describe: (values, change) => h("label", { class: "field" }, h("span", null, t("lead.which")), h("select", { onchange: (event) => change("node", Number(event.target.value)) }, others.map((id) => h("option", { value: id, selected: id === values.node }, t("node.title", { id }))))),
    act: (values) => post("api/lead", { topic, partition: index, node: values.node }),
  });
}
