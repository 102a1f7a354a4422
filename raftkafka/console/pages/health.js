// Derives the cluster's health, node states and partition lists from the live state.

import { live } from "./server.js";
import { listed, t } from "./texts.js";

const NODE_COLOURS = ["#2f6fdb", "#e07a1f", "#2a9d5b", "#8e5bd0", "#c2408f", "#0f9aa8", "#9a8b2c", "#6b7280", "#b4532a"];

/** Returns the colour of a node. It is the same in every view and in the trace viewer. */
export function nodeColour(id) {
  return NODE_COLOURS[(((id - 1) % NODE_COLOURS.length) + NODE_COLOURS.length) % NODE_COLOURS.length];
}

let known = { topics: null, partitions: [] }; // Cached, because one render reads the partition list many times.

/** Returns all partitions as {topic, index, leader, epoch, replicas, isr, awaited}. The same list is returned until a partition changes. */
export function partitions() {
  if (known.topics !== live.topics) {
    known = { topics: live.topics, partitions: Object.entries(live.topics || {}).flatMap(([topic, states]) => partitionsOf(topic, states)) };
  }
  return known.partitions;
}

export function partitionsOf(topic, states = live.topics?.[topic] || []) {
  return states.map(([leader, epoch, replicas, isr, awaited], index) => ({ topic, index, leader, epoch, replicas, isr, awaited }));
}

/** Returns the state of a node: up, fenced, starting, paused, down or silent (not responding). */
export function stateOf(node) {
  if (node.process === "stopped") return "down";
  if (node.process === "paused") return "paused";
  if (node.fenced === false) return node.answers ? "up" : "silent";
  if (!node.answers) return node.process === "running" ? "starting" : "silent";
  return node.fenced ? "fenced" : "up";
}

/** Returns the cluster's health as {level: good|warn|bad|unknown, word, sentence, detail}. */
export function health() {
  const nodes = live.nodes?.nodes;
  if (!nodes) return { level: "unknown", word: t("health.asking"), sentence: t("health.asking"), detail: "" };
  const responsive = nodes.filter((node) => node.answers);
  const away = nodes.filter((node) => stateOf(node) !== "up");
  const all = partitions();
  const offline = all.filter((each) => each.leader < 0);
  const short = all.filter((each) => each.isr.length < each.replicas.length);
  const absent = away.length
    ? t("health.away", { nodes: listed(away.map((node) => node.id)), count: away.length, state: t(`node.${stateOf(away[0])}`) })
    : "";
  const say = (level, word, sentence, detail) => ({ level, word, sentence, detail });
  if (!responsive.length) return say("bad", t("health.bad"), t("health.nobody"), "");
  if (live.nodes.quorum.leader < 0) return say("bad", t("health.bad"), t("health.noQuorum"), absent);
  if (offline.length) return say("bad", t("health.bad"), t("health.offline", { count: offline.length }), absent);
  if (short.length) return say("warn", t("health.warn"), t("health.short", { count: short.length }), absent || t("health.catchingUp"));
  if (away.length) return say("warn", t("health.warn"), absent, t("health.allLed"));
  return say("good", t("health.good"), t("health.well", { count: nodes.length }), "");
}
