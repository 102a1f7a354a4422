// The Live replication view. It embeds the trace viewer below a row of fault buttons.

import { h, show } from "../dom.js";
import { mountFaultBar } from "../fault_bar.js";
import { session } from "../server.js";
import { language, t } from "../texts.js";

export function open(root) {
  if (!session.clusterId) {
    show(root, h("p", { class: "empty" }, t("replication.foreign")));
    return undefined;
  }
  show(root, h("div", { class: "fault-bar", foreign: true }), h("iframe", { src: `film/?lang=${language}`, title: t("replication.name") }));
  return mountFaultBar(root.querySelector(".fault-bar"));
}
