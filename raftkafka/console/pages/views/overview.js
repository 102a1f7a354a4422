// The Cluster view: the nodes with their fault buttons, the partition leaders, and the event log. It is meant to be readable on a projector.

import { chart } from "../chart.js";
import { h, show } from "../dom.js";
import { chip, attempt, make } from "../parts.js";
import { health, nodeColour, partitions, stateOf } from "../health.js";
import { openFaultDialog, injectFault } from "../faults.js";
import { follow, live, post, session } from "../server.js";
import { bytes, clock, listed, number, rounded, t } from "../texts.js";

const MAP_LIMIT = 60;

export function open(root) {
  const draw = () => show(root, banner(), h("div", { class: "columns" }, h("div", { class: "cards" }, nodes(), map()), h("div", { class: "cards" }, eventLog(), load(), traffic())));
  return follow(["nodes", "topics", "volumes", "rates", "story", "load", "latencies"], draw);
}

function banner() {
  const { level, sentence, detail } = health();
  return h("p", { class: `card banner ${level}`, role: "status" }, h("b", null, sentence), detail && h("span", null, detail));
}

function nodes() {
  const all = live.nodes?.nodes || [];
  const disturbed = all.some((node) => node.cut.length || node.late.length);
  return h(
    "section",
    { "aria-label": t("overview.nodes") },
    disturbed &&
      h("p", { class: "bar" }, h("span", { class: "warn" }, t("overview.disturbed")), h("button", { onclick: () => injectFault("heal") }, t("fault.heal")), h("code", null, make("heal"))),
    h("div", { class: "nodes" }, all.map(node)),
  );
}

function node(each) {
  const state = stateOf(each);
  const quorum = live.nodes.quorum;
  const leads = quorum.leader === each.id;
  const isVoter = leads || each.id in quorum.ends;
  const isRunning = state === "up" || state === "fenced";
  const led = partitions().filter((partition) => partition.leader === each.id).length;
  const buttons = { up: ["kill", "pause", "stop"], fenced: ["kill", "pause", "stop"], silent: ["kill", "pause", "stop"], starting: ["kill"], paused: ["resume", "kill"], down: ["start"] }[state];
  return h(
    "article",
    { key: each.id, class: `node ${state}`, style: { "--node": nodeColour(each.id) } },
    h("header", null, h("b", null, t("node.title", { id: each.id })), h("span", { class: state === "up" ? "good" : "bad" }, t(`node.${state}`))),
    h("dl", null, isVoter && [h("dt", null, t("node.quorum")), h("dd", null, leads ? t("node.quorumLeader", { epoch: quorum.epoch }) : isRunning ? t("node.quorumFollower") : "–")], h("dt", null, t("node.address")), h("dd", { class: "mono" }, each.address), h("dt", null, t("node.leads")), h("dd", null, t("count.partitions", { count: led }))),
    (each.cut.length > 0 || each.late.length > 0) &&
      h("p", { class: "warn" }, each.cut.length > 0 && t("node.cutFrom", { nodes: listed(each.cut) }), " ", each.late.length > 0 && t("node.lateTo", { nodes: listed(each.late) })),
    each.process && !session.readOnly && h("footer", null, buttons.map((what) => h("button", { onclick: () => injectFault(what, { node: each.id }), title: make(what, { NODE: each.id }) }, t(`fault.${what}`))), h("button", { onclick: () => openFaultDialog(each), "aria-label": t("fault.more") }, "…")),
  );
}

let ranked = { of: null, all: [] };

/** Returns the partitions, unhealthy ones first and then by name. Partitions of internal topics are included only if they are offline. */
function unhealthyFirst() {
  const known = partitions();
  if (ranked.of !== known) {
    const rank = (each) => (each.leader < 0 ? 0 : each.isr.length < each.replicas.length ? 1 : 2);
    const all = known.filter((each) => each.leader < 0 || !each.topic.startsWith("__"));
    ranked = { of: known, all: all.sort((a, b) => rank(a) - rank(b) || (a.topic < b.topic ? -1 : a.topic > b.topic ? 1 : a.index - b.index)) };
  }
  return ranked.all;
}

function map() {
  const all = unhealthyFirst();
  const shown = all.slice(0, MAP_LIMIT);
  return h(
    "section",
    { class: "card" },
    h("h2", null, t("overview.partitions")),
    !all.length && h("p", { class: "empty" }, t("overview.noTopics"), " ", h("a", { href: "#/topics" }, t("topics.create"))),
    h("div", { class: "map" }, shown.map(partition)),
    all.length > shown.length && h("p", null, h("a", { href: "#/topics" }, t("overview.more", { count: all.length - shown.length }))),
    all.length > 0 && h("p", { class: "quiet" }, chip(1, "lead"), " ", t("legend.leads"), "  ", chip(1, "insync"), " ", t("legend.insync"), "  ", chip(1, "out"), " ", t("legend.out")),
  );
}

function partition(each) {
  const trouble = each.leader < 0 ? "offline" : each.isr.length < each.replicas.length ? "short" : "";
  const how = (id) => (id === each.leader ? "lead" : each.isr.includes(id) ? "insync" : "out");
  return h(
    "div",
    { key: `${each.topic}-${each.index}`, class: `partition ${trouble}`, title: trouble === "offline" ? t("partition.awaits", { nodes: listed(each.awaited) }) : t("partition.epoch", { epoch: each.epoch }) },
    h("a", { href: `#/topics/${encodeURIComponent(each.topic)}` }, `${each.topic}-${each.index}`),
    each.replicas.map((id) => chip(id, how(id), t(`legend.${how(id)}`))),
  );
}

const ERROR_EVENTS = ["node.down", "quorum.none", "partitions.offline", "isr.left"];

function eventLog() {
  const lines = [...(live.story || [])].reverse();
  return h(
    "section",
    { class: "card" },
    h("h2", null, t("story.title")),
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
  return h(
    "section",
    { class: "card" },
    h("div", { class: "bar" }, h("h2", null, t("load.title")), h("span", { class: "spacer" }), !session.readOnly && (now ? h("button", { onclick: () => change(null) }, t("load.stop")) : h("button", { class: "primary", onclick: () => change(100) }, t("load.start")))),
    !now && h("p", { class: "quiet" }, t("load.what")),
    now && now.sent === undefined && h("p", { class: "quiet" }, t("load.begins")),
    now?.sent !== undefined && [
      h("dl", { class: "figures" }, ["sent", "acknowledged", "read", "lost", "doubled"].map((name) => figure(t(`load.${name}`), number(now[name]), (name === "lost" || name === "doubled") && now[name] > 0 ? "bad" : ""))),
      h("p", { class: "quiet" }, now.latency.length > 0 && t("load.latency", { median: number(now.latency[0], 1), worst: number(now.latency[1], 1) })),
    ],
  );
}

function figure(name, value, level = "") {
  return h("div", null, h("dt", null, name), h("dd", { class: level }, value));
}

function traffic() {
  const volumes = Object.values(live.volumes || {});
  const points = live.rates || [];
  return h(
    "section",
    { class: "card" },
    h("h2", null, t("overview.traffic")),
    h("dl", { class: "figures" }, figure(t("overview.rate"), points.length ? rounded(points.at(-1)[1]) : "…"), figure(t("overview.records"), number(volumes.reduce((sum, each) => sum + each.records, 0))), figure(t("overview.size"), bytes(volumes.reduce((sum, each) => sum + each.bytes, 0)))),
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
