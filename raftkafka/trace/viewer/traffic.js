"use strict";
// Selects and labels the messages that the Logs and Raft views show.

const SHOWN_AFTER_ARRIVAL_US = 100_000; // A message is in flight for too short a time to be seen, so its arrow stays for a while.
const SAMPLED_SHOWN_US = 700_000; // Real nodes report only a sample of their messages.
const UNDECIDED_US = 30_000; // A message that was sent this shortly before the end of the trace had no time to arrive.
const DEFAULT_MESSAGES = { logs: ["produce", "fetch", "consume"], raft: ["raft", "Append"] };
const PAPER_NAMES = { Vote: "RequestVote", Append: "AppendEntries", Snapshot: "InstallSnapshot" };
const BLOCKING_FAULTS = /^(isolate|cut|clog|swizzle-clog|minority|ring|bridge)/;

/** Returns what a Produce, Fetch or AlterPartition message says about one partition, or null if it does not mention the partition. */
function partAbout(text, subject) {
  const part = text.replace(/^broker epoch \d+: /, "").split("; ").find((each) => each.startsWith(`${subject} `));
  return part?.slice(subject.length + 1) ?? null;
}

/** Returns a function that says whether the logs that are drawn at a time account for a message.
 *
 * A real node reports each message with its exact time, but its logs only at intervals. A message that names offsets beyond the last
 * report is shown only from the next report on. Otherwise an acknowledged record would seem to be in no log. */
function accountedFor(subject, at) {
  if (!model.isSampled) return () => true;
  const states = new Map(model.nodes.map((name) => [name, model.stateAt(subject, name, at)]));
  return (message) => {
    const state = states.get(states.has(message.from) ? message.from : message.to);
    if (state && state.time >= message.at) return true;
    const part = message.kind === "raft" ? message.text : partAbout(message.text, subject) ?? "";
    const [, last, next] = /(?:^at |^\d+\.\.|\bentry |\bentries \d+\.\.)(\d+)|^from (\d+)/.exec(part) ?? [];
    const end = last === undefined ? Number(next ?? 0) : Number(last) + 1;
    const isWithClient = !states.has(message.from) || !states.has(message.to); // A client learns only of committed records.
    const committed = Math.max(isWithClient ? end : 0, Number(/\bhw (\d+)/.exec(part)?.[1] ?? 0));
    return end <= (state?.end ?? 0) && committed <= (state?.highWatermark ?? 0);
  };
}

/** Returns whether a message is about the log, and is selected by a list of message kinds and names. */
function isSelected(message, subject, selection) {
  const isNamed = selection.includes(message.name);
  if (!isNamed && !selection.includes(message.kind)) return false;
  if (!["Produce", "Fetch", "AlterPartition"].includes(message.name) || subject === QUORUM) return isNamed || !message.idle;
  if (partAbout(message.text, subject) === null) return isNamed && !message.text;
  return isNamed || !message.idle || message.kind === "fetch"; // A follower learns the high watermark from an empty response.
}

function offsetRange(first, last) {
  return first === last ? String(first) : `${first}–${last}`;
}

function offsetsText(first, last) {
  return t(first === last ? "message.offset" : "message.offsets", { offset: offsetRange(first, last) });
}

/** Returns the label of a message: {name, detail, isError}. A Raft message has the paper's name, and its indexes count from 1. */
function messageLabel(message, subject) {
  const name = message.kind === "raft" ? PAPER_NAMES[message.name] ?? message.name : message.name;
  const part = partAbout(message.text, subject) ?? (message.kind === "raft" || !/-\d+ /.test(message.text) ? message.text : "");
  const error = /(?:^| )([A-Z]+(?:_[A-Z]+)+)\b/.exec(part)?.[1];
  const detail = error ?? (message.kind === "raft" ? raftDetail(message) : kafkaDetail(part));
  return { name: message.isResponse ? t("message.response", { name }) : name, detail, isError: Boolean(error) || /, rejected/.test(part) };
}

function raftDetail({ name, isResponse, text }) {
  if (trace.is_project) {
    const [label] = text.split(" ("); // The message of a student's node has a label, and then its own fields.
    return label.replace(/^(term|index)(?= \d)/, (word) => t(`raft.${word}`)).replace(/^heartbeat$/, t("message.heartbeat"));
  }
  if (isResponse && name === "Append") return t(text.includes("accepted") ? "message.success" : "message.rejected");
  if (isResponse) return name === "Snapshot" ? "" : t(text.includes("granted") ? `message.granted${name}` : "message.rejected");
  if (name === "Snapshot") return t("message.upTo", { index: /\bend (\d+)/.exec(text)[1] }); // An end offset equals the last index.
  if (name !== "Append") return `${t("raft.term")} ${Number(/^epoch (\d+)/.exec(text)[1]) + (name === "PreVote" ? 1 : 0)}`; // A pre-vote is for the next term.
  const [, first, last = first] = /entr(?:y|ies) (\d+)(?:\.\.(\d+))?/.exec(text) ?? [];
  return first === undefined ? t("message.heartbeat") : `${t("raft.index")} ${offsetRange(Number(first) + 1, Number(last) + 1)}`;
}

const KAFKA_DETAILS = [
  [/^(\d+) records(?: of producer \S+ sequence (\d+))?/, (count, sequence) => (
    t(count === "1" ? "message.record" : "message.records", { count }) + (sequence === undefined ? "" : `, seq ${sequence}`))],
  [/^at (\d+)/, (offset) => t("message.offset", { offset })],
  [/^from (\d+)/, (offset) => t("message.from", { offset })],
  [/diverges from epoch \d+ at (\d+)/, (offset) => t("message.diverges", { offset })],
  [/^(\d+)\.\.(\d+) of epoch/, offsetsText],
  [/^hw (\d+)/, (offset) => `HW ${offset}`],
  [/^isr ([\d,]*\d)/, (isr) => `ISR ${nodeList(isr.split(","))}`],
];

function kafkaDetail(part) {
  for (const [pattern, describe] of KAFKA_DETAILS) {
    const found = pattern.exec(part);
    if (found) return describe(...found.slice(1));
  }
  return "";
}

function nodeList(ids) {
  return [...ids].sort((a, b) => a - b).map((id) => `n${id}`).join(", ");
}

/** A larger cluster has room for only one message between two nodes. */
function hasLanesInBothDirections() {
  return model.nodes.length <= 3;
}

/** Returns the latest selected message on each path, with its label, its `status` and the `share` of the way that it has travelled.
 *
 * The status is "flying", "arrived" (at this very time), "past", "blocked" (by a network partition) or "lost". */
function trafficAt(scene, selection) {
  const { at, subject } = scene;
  const from = at - (model.isSampled ? SAMPLED_SHOWN_US : SHOWN_AFTER_ARRIVAL_US);
  const latest = new Map();
  const isAccountedFor = accountedFor(subject, at);
  model.eachMessage(from, at, (index) => {
    const message = model.message(index);
    if (Math.max(message.at, message.arrives) < from || !isSelected(message, subject, selection) || !isAccountedFor(message)) return;
    const isBetweenNodes = model.nodeIndex.has(message.from) && model.nodeIndex.has(message.to);
    const path = JSON.stringify(isBetweenNodes && hasLanesInBothDirections() ? [message.from, message.to] : [message.from, message.to, isBetweenNodes || message.kind].sort());
    const previous = latest.get(path);
    const isOver = message.arrives >= 0 && message.arrives < at;
    if (previous && previous.at === message.at && previous.from === message.from) return; // `drop-message` also selects the first of these.
    if (previous && isOver && ((message.idle && !previous.idle) || (previous.arrives < 0 && !model.isSampled))) return;
    latest.set(path, { ...message, isBetweenNodes });
  });
  const isStale = (message) => message.arrives >= 0 && message.arrives < at && [message.from, message.to].some((host) => model.outageAt(host, at));
  return [...latest.values()].filter((message) => !isStale(message)).map((message) => {
    const status = deliveryStatus(message, scene);
    const share = status === "flying" ? Math.max(0, (at - message.at) / (message.arrives - message.at)) : 1;
    return { ...message, status, share, label: messageLabel(message, subject) };
  });
}

function deliveryStatus(message, { at, faults }) {
  if (message.arrives < 0) return message.at > model.end - UNDECIDED_US ? "flying" : "lost";
  if (message.arrives <= at) return message.arrives === at || model.isSampled ? "arrived" : "past";
  const blocks = (fault) => BLOCKING_FAULTS.test(fault.kind) && message.arrives >= fault.to && [message.from, message.to].some((host) => fault.hosts.includes(host));
  return faults.some(blocks) ? "blocked" : "flying";
}
