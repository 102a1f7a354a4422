// The fault buttons of a node, and a compact row with the buttons of all nodes that any view can embed.

import { h, show } from "./dom.js";
import { faultCommand, injectFault, openFaultDialog } from "./faults.js";
import { chip } from "./parts.js";
import { follow, live, session } from "./server.js";
import { t } from "./texts.js";

const RUNNING = ["kill", "pause", "stop"];
const BUTTONS = { starting: ["kill"], paused: ["resume", "kill"], down: ["start"] };

/** Returns the buttons that apply to a node in its current state. */
export function faultButtons(node) {
  if (!node.process || session.readOnly) return [];
  return [
    (BUTTONS[node.state] || RUNNING).map((what) => h("button", { key: what, title: faultCommand({ what, node: node.id }), onclick: () => injectFault(what, { node: node.id }) }, t(`fault.${what}`))),
    h("button", { key: "more", onclick: () => openFaultDialog(node), title: t("fault.more"), "aria-label": t("fault.more") }, "…"),
  ];
}

/** Returns whether a network partition or a delay has been injected between any nodes. */
export function hasNetworkFault() {
  return (live.nodes?.nodes || []).some((node) => node.cut.length || node.late.length);
}

/** Renders the buttons of all nodes into an element and keeps them current. Returns a cleanup function. */
export function mountFaultBar(element) {
  const draw = () => {
    const nodes = session.readOnly ? [] : (live.nodes?.nodes || []).filter((node) => node.process);
    show(
      element,
      nodes.map((node) => h("span", { key: node.id, class: "fault-group", role: "group", "aria-label": t("node.title", { id: node.id }) }, chip(node.id), h("span", { class: node.state === "up" ? "good" : "bad" }, t(`node.${node.state}`)), faultButtons(node))),
      nodes.length > 0 && hasNetworkFault() && h("button", { key: "heal", class: "primary", onclick: () => injectFault("heal") }, t("fault.heal")),
    );
  };
  return follow(["nodes"], draw);
}
