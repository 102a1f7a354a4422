// The Cluster view: the nodes with their fault buttons, the partition leaders, and the event log. It is meant to be readable on a projector.

import { chart } from "../chart.js";
import { command } from "../commands.js";
import { h, show } from "../dom.js";
import { faultButtons, hasNetworkFault } from "../fault_bar.js";
import { faultCommand, injectFault } from "../faults.js";
import { PARTITION_LEVELS, hasMetadata, health, isInternal, ledBy, nodeColour, partitions } from "../health.js";
import { action, attempt, card, chip, empty, figure, loading, partitionLink, replicaChips } from "../parts.js";
import { follow, live, post } from "../server.js";
import { atLeast, bytes, clock, known, listed, number, rounded, t } from "../texts.js";

const MAP_LIMIT = 60;

export function open(root) {
  const draw = () => show(root, live.nodes && live.topics ? [banner(), h("div", { class: "columns" }, h("div", { class: "cards" }, nodes(), map(), traffic()), h("div", { class: "cards" }, eventLog(), load()))] : h("section", { class: "card" }, loading()));
  return follow(["nodes", "topics", "volumes", "rates", "story", "load", "latencies"], draw);
}

function banner() {
  const { level, sentence, details } = health();
  return h("p", { class: `card banner ${level}`, role: "status" }, h("b", null, sentence), h("span", null, details.join(" ")));
}

function nodes() {
  return h(
    "section",
    { "aria-label": t("overview.nodes") },
    h("div", null, healBar()),
    h("div", { class: "nodes" }, live.nodes.nodes.map(node)),
  );
}

/** Offers to heal the cluster while a fault is in force that will not end by itself. */
function healBar() {
  const isPending = live.nodes.pendingFaults.length > 0;
  if (!isPending && !hasNetworkFault()) return null;
  return h("div", { class: "bar" }, h("span", { class: "warn" }, t(isPending ? "overview.pending" : "overview.disturbed")), action(t(isPending ? "fault.undo" : "fault.heal"), () => injectFault("heal")), command(faultCommand({ what: "heal" })));
}

function node(each) {
  const { quorum } = live.nodes;
  const leads = quorum.leader === each.id;
  const isVoter = leads || each.id in quorum.ends;
  return h(
    "article",
    { key: each.id, class: `node ${each.state}`, style: { "--node": nodeColour(each.id) } },
    h("header", null, h("a", { href: `#/brokers/${each.id}` }, h("b", null, t("node.title", { id: each.id }))), h("span", { class: each.state === "up" ? "good" : "bad" }, t(`node.${each.state}`))),
    h("dl", null, isVoter && [h("dt", null, t("node.quorum")), h("dd", null, leads ? t("node.quorumLeader", { epoch: quorum.epoch }) : each.answers ? t("node.quorumFollower") : "–")], h("dt", null, t("node.address")), h("dd", { class: "mono" }, each.address), h("dt", null, t("node.leads")), h("dd", null, known(ledBy(each.id), (count) => t("count.partitions", { count })))),
    h("p", { class: "warn" }, each.cut.length > 0 && `${t("node.cutFrom", { nodes: listed(each.cut) })} `, each.late.length > 0 && t("node.lateTo", { nodes: listed(each.late) })),
    h("footer", null, faultButtons(each)),
  );
}

const STATE_ORDER = [...Object.keys(PARTITION_LEVELS), "healthy"];
let ranked = { of: null, all: [] };

/** Returns the partitions, unhealthy ones first and then by name. */
function unhealthyFirst() {
  const all = partitions();
  if (ranked.of !== all) ranked = { of: all, all: [...all].sort((a, b) => STATE_ORDER.indexOf(a.state) - STATE_ORDER.indexOf(b.state) || (a.topic < b.topic ? -1 : a.topic > b.topic ? 1 : a.index - b.index)) };
  return ranked.all;
}

function map() {
  const all = unhealthyFirst();
  if (!hasMetadata()) return card(t("overview.partitions"), null, empty(t("health.noMetadata")));
  if (!all.length) return card(t("overview.partitions"), null, empty(t("overview.noTopics"), " ", h("a", { href: "#/topics" }, t("topics.create"))));
  const shown = all.slice(0, MAP_LIMIT);
  const { counts, isCurrent } = live.nodes;
  const isIncomplete = { short: counts.maybeShort > 0, atMin: !isCurrent, underMin: !isCurrent, offline: counts.unknown > 0 };
  const figures = ["short", "atMin", "underMin", "offline"].map((state) => figure(t(`partition.state.${state}`), atLeast(counts[state], isIncomplete[state]), `${state} ${counts[state] ? PARTITION_LEVELS[state] : ""}`, t(`partition.state.${state}.what`)));
  return card(
    t("overview.partitions"),
    h("span", { class: "legend" }, ["lead", "insync", "out", ...(isCurrent ? [] : ["unknown"])].map((how) => h("span", null, chip(1, how), " ", t(`legend.${how}`)))),
    h("dl", { class: "figures counts" }, figure(t("overview.total"), number(all.length), "total", t("shell.withoutInternal")), figures),
    h("div", { class: "map" }, shown.map(partition)),
    all.length > shown.length && h("p", null, h("a", { href: "#/topics" }, t("overview.more", { count: all.length - shown.length }))),
  );
}

function partition(each) {
  const detail = each.awaited.length ? t("partition.awaits", { nodes: listed(each.awaited) }) : t("partition.epoch", { epoch: each.epoch });
  const isShort = each.state === "atMin" || each.state === "underMin";
  return h("div", { key: `${each.topic}-${each.index}`, class: `partition ${isShort ? "short " : ""}${each.state}`, title: `${t(`partition.state.${each.state}`)}, ${detail}` }, partitionLink(each.topic, each.index), replicaChips(each));
}

const ERROR_EVENTS = ["node.down", "node.isolated", "quorum.none", "partitions.offline", "isr.left"];

function eventLog() {
  const lines = [...(live.story || [])].reverse();
  return card(
    t("story.title"),
    null,
    !lines.length && h("p", { class: "empty" }, t("story.empty")),
    h(
      "ol",
      { class: "story" },
      lines.map((line) => h("li", { key: line.id, class: line.key.startsWith("did.") ? "did" : line.key === "whole" ? "whole" : ERROR_EVENTS.includes(line.key) ? "trouble" : "" }, h("time", null, clock(line.at)), h("span", null, entryText(line)))),
    ),
  );
}

/** Returns the text of an event log entry. */
function entryText(line) {
  const values = { ...line, count: line.count ?? (line.nodes || line.from)?.length };
  for (const key of ["nodes", "from", "to"]) if (line[key]) values[key] = listed(line[key]);
  if (line.seconds !== undefined) values.seconds = number(line.seconds, 2);
  const sentence = t(`story.${line.key}`, values);
  return line.key.startsWith("did.cut") && line.delay ? t("story.did.delay", values) : sentence;
}

/** Shows the demo producer and consumer. */
function load() {
  const now = live.load;
  const change = (rate) => attempt(() => post("api/load", { rate }));
  return card(
    t("load.title"),
    now ? action(t("load.stop"), () => change(null)) : action(t("load.start"), () => change(100), "primary"),
    !now && h("p", { class: "quiet" }, t("load.what")),
    now && now.sent === undefined && h("p", { class: "quiet" }, t("load.begins")),
    now?.sent !== undefined && [
      h("dl", { class: "figures" }, ["sent", "acknowledged", "read", "lost", "doubled"].map((name) => figure(t(`load.${name}`), number(now[name]), (name === "lost" || name === "doubled") && now[name] > 0 ? "bad" : ""))),
      h("p", { class: "quiet" }, now.latency.length > 0 && t("load.latency", { median: number(now.latency[0], 1), worst: number(now.latency[1], 1) })),
    ],
  );
}

function traffic() {
  const volumes = Object.entries(live.volumes || {}).filter(([name]) => !isInternal(name)).map(([, volume]) => volume);
  const isKnown = hasMetadata() && live.volumes && volumes.length === new Set(partitions().map((each) => each.topic)).size;
  const total = (name, missing, format) => atLeast(isKnown ? volumes.reduce((sum, each) => sum + each[name], 0) : null, volumes.some((each) => each[name] === null || each[missing]), format);
  const points = live.rates || [];
  return h(
    "section",
    { class: "card" },
    h("h2", null, t("overview.traffic")),
    h("dl", { class: "figures" }, figure(t("overview.rate"), total("rate", "unavailable", rounded)), figure(t("overview.records"), total("records", "unavailable")), figure(t("overview.size"), total("bytes", "unmeasuredReplicas", bytes))),
    h("div", { class: "chart", foreign: true, drawn: (box) => chart(box, points) }),
    latencies(),
  );
}

const QUANTILES = ["0.50", "0.99", "0.999"];

/** Shows the brokers' request latencies over the last minute. */
function latencies() {
  const rows = live.latencies || [];
  if (!rows.length) return null;
  return [
    h("h3", null, t("latency.title")),
    h(
      "table",
      { class: "latencies" },
      h("thead", null, h("tr", null, h("th", null, t("latency.request")), QUANTILES.map((share) => h("th", { class: "number" }, t(`latency.${share}`))))),
      h("tbody", null, rows.map(([name, times]) => h("tr", { key: name }, h("td", null, t(`latency.${name}`)), QUANTILES.map((share) => h("td", { class: "number" }, t("latency.ms", { ms: times[share] })))))),
    ),
    h("p", { class: "quiet" }, t("latency.what")),
  ];
}
