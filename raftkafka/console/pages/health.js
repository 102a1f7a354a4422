// Derives the cluster's health statement from the node and partition states that the console publishes (see health.py).

import { live } from "./server.js";
import { listed, t } from "./texts.js";

const NODE_COLOURS = ["#2f6fdb", "#e07a1f", "#2a9d5b", "#8e5bd0", "#c2408f", "#0f9aa8", "#9a8b2c", "#6b7280", "#b4532a"];

/** The states of an unhealthy partition from the worst to the best, with the level at which each is shown. */
export const PARTITION_LEVELS = { offline: "bad", underMin: "bad", atMin: "warn", short: "warn" };

/** Returns the colour of a node. It is the same in every view and in the trace viewer. */
export function nodeColour(id) {
  return NODE_COLOURS[(((id - 1) % NODE_COLOURS.length) + NODE_COLOURS.length) % NODE_COLOURS.length];
}

/** Returns whether a topic is hidden by default and left out of the counts. */
export function isInternal(topic) {
  return topic.startsWith("__");
}

let known = { topics: null, all: [], visible: [] }; // Cached, because one render reads the partition lists many times.

function lists() {
  if (known.topics !== live.topics) {
    const all = Object.keys(live.topics || {}).flatMap(partitionsOf);
    known = { topics: live.topics, all, visible: all.filter((each) => !isInternal(each.topic)) };
  }
  return known;
}

/** Returns the partitions of all topics that are not internal. The same list is returned until a partition changes. */
export function partitions() {
  return lists().visible;
}

/** Returns the number of partitions that a node leads and serves, or null if no node has listed the partitions. */
export function ledBy(id) {
  return hasMetadata() ? partitions().filter((each) => each.leader === id && each.state !== "offline").length : null;
}

/** Returns whether the list of topics is known. If not, it is empty although the cluster may have topics. */
export function hasMetadata() {
  return live.nodes?.hasMetadata ?? false;
}

export function topicExists(topic) {
  return Object.hasOwn(live.topics || {}, topic);
}

export function partitionsOf(topic) {
  return topicExists(topic) ? live.topics[topic].map(([leader, epoch, replicas, isr, awaited, minIsr, state], index) => ({ topic, index, leader, epoch, replicas, isr, awaited, minIsr, state })) : [];
}

/** Counts partitions by state. As in kafka-topics and /metrics, `short` (under-replicated) includes those in a worse state. */
export function countStates(all) {
  const count = (state) => all.filter((each) => each.state === state).length;
  return { offline: count("offline"), underMin: count("underMin"), atMin: count("atMin"), short: all.filter((each) => each.isr.length < each.replicas.length).length };
}

/** Returns the cluster's health as {level: good|warn|bad|unknown, word, sentence, details}. */
export function health() {
  if (!live.nodes || !live.topics) return { level: "unknown", word: t("health.asking"), sentence: t("health.asking"), details: [] };
  const { nodes, quorum } = live.nodes;
  const say = (level, [sentence, ...details]) => ({ level, word: t(`health.${level}`), sentence, details });
  const away = nodeSentences(nodes);
  if (nodes.every((node) => ["down", "paused", "silent", "starting"].includes(node.state))) return say("bad", [t("health.nobody"), ...away]);
  if (!hasMetadata()) return say("bad", [t("health.noMetadata"), ...away]);
  const counts = countStates(partitions());
  const internal = countStates(lists().all.filter((each) => isInternal(each.topic)));
  const failures = [
    counts.offline > 0 && t("health.offline", { count: counts.offline }),
    counts.underMin > 0 && t("health.underMin", { count: counts.underMin }),
    quorum.leader < 0 && t("health.noQuorum"),
    internal.offline + internal.underMin > 0 && t("health.internalDown"),
  ].filter(Boolean);
  const atMinimum = counts.atMin > 0 ? [t("health.atMin", { count: counts.atMin })] : [];
  if (failures.length) return say("bad", [...failures, ...atMinimum, ...away, ...(hasIsolatedLastReplica(nodes) ? [t("health.lastReplica")] : [])]);
  if (counts.short) {
    const isKnown = partitions().every((each) => each.state !== "short" || each.minIsr !== null);
    const sentence = `${t("health.short", { count: counts.short })} ${t(isKnown ? "health.writable" : "health.minUnknown")}`;
    return say("warn", [sentence, ...atMinimum, ...away]);
  }
  if (internal.short) return say("warn", [t("health.internalShort"), ...away]);
  if (away.length) return say("warn", [...away, t("health.allLed")]);
  return say("good", [t("health.well", { count: nodes.length })]);
}

/** Returns one sentence for each state that a node other than a healthy one is in. */
function nodeSentences(nodes) {
  const states = new Set(nodes.map((node) => node.state).filter((state) => state !== "up"));
  return [...states].map((state) => {
    const ids = nodes.filter((node) => node.state === state).map((node) => node.id);
    return t("health.away", { nodes: listed(ids), count: ids.length, state: t(`node.${state}`) });
  });
}

function hasIsolatedLastReplica(nodes) {
  const isolated = nodes.filter((node) => ["isolated", "noController"].includes(node.state)).map((node) => node.id);
  return partitions().some((each) => each.awaited.length === 1 && isolated.includes(each.awaited[0]));
}
