// The Live replication view. It embeds the trace viewer, which shows leaders and epochs, messages, and the log of each replica.

import { h, show } from "../dom.js";
import { session } from "../server.js";
import { t } from "../texts.js";

export function open(root) {
  show(root, session.clusterId ? h("iframe", { src: "film/", title: t("replication.name") }) : h("p", { class: "empty" }, t("replication.foreign")));
}
