// The Brokers view: the list of brokers, and one broker with its configs and log directories.

import { command, tool } from "../commands.js";
import { h, show } from "../dom.js";
import { hasMetadata, isInternal, ledBy, partitions } from "../health.js";
import { card, chip, empty, failureText, figure, loading, partitionLink, polled, table, tabs, tag } from "../parts.js";
import { follow, live } from "../server.js";
import { settings } from "../settings.js";
import { bytes, known, number, t } from "../texts.js";

const POLL_INTERVAL_MS = 5000;
const MAX_REPLICAS = 200;
const TABS = { settings: (id, draw) => settings("broker", id, draw), directories };

export function open(root, [id, tab]) {
  return id ? openOne(root, id, Object.hasOwn(TABS, tab) ? tab : "settings") : openAll(root);
}

function stateTag(node) {
  return tag(t(`node.${node.state}`), node.state === "up" ? "good" : "bad");
}

function sizeOf(replicas) {
  return replicas.reduce((sum, each) => sum + each.bytes, 0);
}

function openAll(root) {
  const described = (node) => (source.failure || source.data?.[node.id]?.error ? null : source.data?.[node.id]);
  const directoriesOf = ({ directories: all }) => [number(all.length), all.some((each) => each.error) && tag(t("brokers.offline"), "bad")];
  const columns = [
    [t("brokers.broker"), (node) => [chip(node.id), " ", h("a", { href: `#/brokers/${node.id}` }, t("brokers.title", { id: node.id })), live.nodes.quorum.leader === node.id && tag(t("brokers.controller"), "accent")], "full"],
    [t("groups.state"), stateTag],
    [t("node.address"), (node) => h("span", { class: "mono nowrap" }, node.address), "double"],
    [t("brokers.rack"), (node) => known(described(node)?.rack, String), "name"],
    [t("brokers.leaders"), (node) => known(ledBy(node.id)), "number"],
    [t("reassign.replicas"), (node) => known(hasMetadata() ? partitions().filter((each) => each.replicas.includes(node.id)).length : null), "number"],
    [t("brokers.directories"), (node) => known(described(node), directoriesOf), "number"],
    [t("topics.size"), (node) => known(described(node), (each) => bytes(sizeOf(each.directories.flatMap((directory) => directory.replicas).filter((replica) => !isInternal(replica.topic))))), "number"],
  ];
  const draw = () => show(root, card(t("brokers.name"), null, h("div", null, source.failure && failureText(source.failure)), live.nodes ? [table(columns, live.nodes.nodes, (node) => node.id), h("p", { class: "hint" }, t("shell.withoutInternal"))] : loading()));
  const source = polled("api/brokers", {}, draw, POLL_INTERVAL_MS);
  const end = follow(["nodes", "topics"], draw);
  return () => {
    end();
    source.end();
  };
}

function openOne(root, id, tab) {
  const draw = () => {
    const node = live.nodes?.nodes.find((each) => String(each.id) === id);
    const links = tabs(`#/brokers/${encodeURIComponent(id)}`, [["settings", t("topics.settings")], ["directories", t("brokers.directories")]], tab);
    const body = !live.nodes ? loading() : !node ? empty(t("brokers.gone")) : node.state === "up" ? content.view() : empty(t("brokers.unavailable"));
    show(root, card([h("a", { href: "#/brokers" }, t("brokers.name")), " / ", t("brokers.title", { id })], node && [h("span", { class: "mono quiet" }, node.address), stateTag(node)], links, body));
  };
  const content = TABS[tab](id, draw);
  const end = follow(["nodes"], draw);
  return () => {
    end();
    content.end();
  };
}

/** The Log directories tab. It lists every replica that takes up space, including those of internal topics. */
function directories(id, draw) {
  const source = polled("api/brokers", {}, draw, POLL_INTERVAL_MS);
  const view = () =>
    source.view(({ [id]: broker }) => {
      if (!broker || broker.error) return failureText(broker?.error ?? t("brokers.unavailable"));
      return [broker.directories.map(directory), command(tool("kafka-log-dirs", "--describe", ["--broker-list", id]))];
    });
  return { view, end: source.end };
}

function directory({ path, error, cordoned, totalBytes, usableBytes, replicas }) {
  const [internal, visible] = [replicas.filter((each) => isInternal(each.topic)), replicas.filter((each) => !isInternal(each.topic))];
  const largest = visible.sort((a, b) => b.bytes - a.bytes).slice(0, MAX_REPLICAS);
  const columns = [[t("topics.partition"), (each) => [partitionLink(each.topic, each.partition), each.future && tag(t("brokers.future"), "accent")], "double"], [t("topics.size"), (each) => bytes(each.bytes), "number"]];
  return h(
    "article",
    { key: path, class: "directory" },
    h("div", { class: "bar" }, h("b", { class: "mono name" }, path), error ? tag(t("brokers.offline"), "bad") : tag(t("brokers.online"), "good"), cordoned && tag(t("brokers.cordoned"), "warn")),
    error
      ? failureText(error)
      : [
          h("dl", { class: "figures" }, figure(t("reassign.replicas"), number(visible.length)), figure(t("topics.size"), bytes(sizeOf(visible))), figure(t("brokers.internal"), bytes(sizeOf(internal))), figure(t("brokers.free"), known(usableBytes, bytes)), figure(t("brokers.total"), known(totalBytes, bytes))),
          largest.length > 0 && table(columns, largest),
          visible.length > largest.length && h("p", { class: "quiet" }, t("shell.limited", { shown: largest.length, count: visible.length })),
        ],
  );
}
