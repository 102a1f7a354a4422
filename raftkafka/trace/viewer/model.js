"use strict";
// Indexes a trace for queries by time. Times are in microseconds.

let trace = null; // The trace, in the format of `buffer.py`.
let model = null;

/** Replaces the current trace with another one, or with a longer version of itself. */
function showTrace(next) {
  trace = next;
  model = indexTrace(trace);
}

const FAILED = /^(send|poll|commit|txn)\b.* (fail|info)\b/;
const ROLES = ["produce", "group", "consume", "client"]; // A client's role is the first of these kinds of request that it ever sends.
const LONG_US = 20_000; // Messages that are in flight for longer are indexed separately, because they may cross the whole view.

/** Returns the first index whose value is at least `value`. */
function lowerBound(length, valueAt, value) {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (valueAt(middle) < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Names the fields of a row of `ReplicaState.as_row`. Older traces have no details. */
function replicaState([time, role, epoch, start, end, highWatermark, isr, proposed, epochs, details = {}]) {
  return { time, role, epoch, start, end, highWatermark, isr, proposed, epochs, details };
}

function indexTrace(trace) {
  const nodes = trace.lanes.slice(0, trace.nodes);
  const activeLanes = new Set(trace.messages.flatMap((row) => [row[2], row[3]]));
  const clients = trace.lanes.filter((_, lane) => lane >= trace.nodes && activeLanes.has(lane));
  clients.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const nodeIndex = new Map(nodes.map((name, index) => [name, index]));
  const begin = trace.begin_us || 0;
  const end = Math.max(begin + 1, trace.end_us);

  const count = trace.messages.length;
  const sent = new Float64Array(count);
  const arrived = new Float64Array(count);
  const long = [];
  trace.messages.forEach((row, index) => {
    sent[index] = row[0];
    arrived[index] = row[1];
    if (row[1] >= 0 && row[1] - row[0] > LONG_US) long.push(index);
  });

  const replicas = new Map(); // log name -> host -> states
  for (const { subject, who, states } of trace.replicas) {
    if (!replicas.has(subject)) replicas.set(subject, new Map());
    replicas.get(subject).set(who, states);
  }
  const subjects = [...replicas.keys()].sort((a, b) => subjectRank(a) - subjectRank(b) || (a < b ? -1 : 1));

  function subjectRank(subject) {
    return subject === "quorum" ? 0 : subject.startsWith("__") ? 2 : 1;
  }

  /** Returns whether `at` is before the end `to` of a period. A period that lasts to the end of the run includes that end. */
  function within(at, to) {
    return at < to || to === end;
  }

  /** Returns the periods in which a host is down or paused, as [from, to, state]. */
  function outages(machine) {
    const periods = [];
    let state = "down";
    let since = begin;
    for (const [at, next] of trace.machines[machine] || []) {
      if (next === state) continue;
      if (state !== "up" && at > since) periods.push([since, at, state]);
      state = next;
      since = at;
    }
    if (state !== "up") periods.push([since, end, state]);
    return periods;
  }
  const outagesOf = new Map(nodes.map((name) => [name, outages(name)]));

  function outageAt(machine, at) {
    return (outagesOf.get(machine) || []).find(([from, to]) => from <= at && within(at, to)) || null;
  }

  /** Returns the periods in which a node acted as the leader of a log: {from, to, who, epoch, staleFrom}. */
  function leaderships(subject) {
    const found = [];
    for (const [who, states] of replicas.get(subject)) {
      const ends = (outagesOf.get(who) || []).filter(([, , state]) => state === "down").map(([from]) => from);
      states.forEach((state, index) => {
        if (state[1] !== "leader") return;
        const next = index + 1 < states.length ? states[index + 1][0] : end;
        const down = ends.find((at) => at > state[0]);
        const to = down !== undefined && down < next ? down : next;
        const last = found[found.length - 1];
        if (last && last.who === who && last.epoch === state[2] && last.to === state[0]) last.to = to;
        else found.push({ from: state[0], to, who, epoch: state[2] });
      });
    }
    found.sort((a, b) => a.epoch - b.epoch || a.from - b.from);
    for (const each of found) {
      const newer = found.filter((other) => other.epoch > each.epoch && other.from < each.to).map((other) => other.from);
      each.staleFrom = newer.length ? Math.max(each.from, Math.min(...newer)) : Infinity;
    }
    return found;
  }
  const leadershipsOf = new Map(subjects.map((subject) => [subject, leaderships(subject)]));

  /** Returns the highest log end offset among the final states of a log's replicas. */
  function lastEnd(subject) {
    return Math.max(0, ...[...replicas.get(subject).values()].map((states) => states[states.length - 1][4]));
  }

  function stateAt(subject, who, at) {
    const states = replicas.get(subject)?.get(who);
    if (!states) return null;
    const index = lowerBound(states.length, (place) => states[place][0], at + 1) - 1;
    return index < 0 ? null : replicaState(states[index]);
  }

  /** Returns the leadership with the highest epoch at a time, or null if the log has no leader. */
  function leaderAt(subject, at) {
    let best = null;
    for (const each of leadershipsOf.get(subject)) if (each.from <= at && within(at, each.to) && (!best || each.epoch > best.epoch)) best = each;
    return best;
  }

  // Queries use the English `text` of an event or a message, and the page displays `shown`.
  const shownText = (index) => trace.translations?.[language]?.texts[index] ?? trace.texts[index];
  const events = trace.events.map(([at, lane, what, subject, text], index) => ({
    index, at, who: trace.lanes[lane], what: trace.texts[what], where: trace.subjects[subject], text: trace.texts[text], shown: shownText(text),
  }));
  for (const event of events) if (event.what === "client" && FAILED.test(event.text)) event.what = "failed";
  const violations = events.filter((event) => event.what === "VIOLATION");

  const requestKinds = new Map(clients.map((name) => [name, new Set()]));
  for (const row of trace.messages) if (!(row[5] & 1)) requestKinds.get(trace.lanes[row[2]])?.add(trace.kinds[row[4]]);

  /** Returns the role of a client, based on the requests that it sends. */
  function roleOf(client) {
    return ROLES.find((role) => requestKinds.get(client)?.has(role)) || "client";
  }

  const removals = events.filter((event) => event.text === "removes its replica");

  /** Returns whether a replica was removed after its last recorded state. */
  function isRemoved(subject, who, at) {
    const since = stateAt(subject, who, at)?.time ?? begin;
    return removals.some((event) => event.where === subject && event.who === who && event.at >= since && event.at <= at);
  }

  function message(index) {
    const [at, arrives, from, to, kind, flags, name, text] = trace.messages[index];
    return {
      at, arrives, from: trace.lanes[from], to: trace.lanes[to], kind: trace.kinds[kind],
      isResponse: (flags & 1) !== 0, idle: (flags & 2) !== 0, name: trace.texts[name], text: trace.texts[text], shown: shownText(text),
    };
  }

  /** Calls `call` with the index of each message that may be in flight during a period. */
  function eachMessage(from, to, call) {
    const first = lowerBound(count, (place) => sent[place], from - LONG_US);
    for (const index of long) {
      if (index >= first) break;
      if (arrived[index] >= from) call(index);
    }
    for (let index = first; index < count && sent[index] <= to; index++) call(index);
  }

  return {
    nodes, clients, nodeIndex, begin, end, sent, arrived, replicas, subjects, outagesOf, outageAt, leadershipsOf, stateAt, leaderAt, lastEnd,
    events, violations, message, eachMessage, messageCount: count, roleOf, isRemoved,
    isSampled: "begin_us" in trace, // Real nodes report their states at intervals, and only some of their messages.
  };
}

function seconds(us, digits = 3) {
  return (us / 1e6).toFixed(digits);
}
