// Who leads which log in which epoch, every message, each replica's log: the film of the cluster while it is made.

import { h, show } from "../dom.js";
import { session } from "../server.js";
import { t } from "../texts.js";

export function open(root) {
  show(root, session.clusterId ? h("iframe", { src: "film/", title: t("replication.name") }) : h("p", { class: "empty" }, t("replication.foreign")));
}
