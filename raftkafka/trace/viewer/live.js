"use strict";
// The live trace of a real cluster. Merges the updates that the nodes stream into one trace of the last few minutes.

const KEPT_US = 300e6;
const KEPT_MESSAGES = 60_000;
const KEPT_OLD_EVENTS = 3000; // Leadership and ISR events stay in the list, even if they are older than the trace.
const LASTING_EVENTS = ["leader", "isr", "broker", "election"];
const DISPLAY_DELAY_US = 500_000; // Newer data is not shown yet, because another node may still report on it.
const FIRST_SPAN_US = 3e6;
const UPDATE_MS = 250;
const PAUSED_UPDATE_MS = 1500; // The update interval while the user looks at the past.
const COST_FACTOR = 5; // The update interval is at least this multiple of the time that an update takes, which keeps the page responsive.

/** A table of distinct strings, which rows refer to by index. */
class StringTable {
  constructor() {
    this.table = [];
    this.known = new Map();
  }

  of(text) {
    if (!this.known.has(text)) this.known.set(text, this.table.push(text) - 1);
    return this.known.get(text);
  }
}

class LiveTrace {
  constructor(nodes, kinds, title) {
    this.lanes = new StringTable();
    this.texts = new StringTable();
    this.translations = {};
    this.subjects = new StringTable();
    for (const node of nodes) this.lanes.of(node);
    this.nodeCount = nodes.length;
    this.kinds = kinds;
    this.title = title;
    this.messages = [];
    this.events = [];
    this.earlier = new Set(); // The events from before the trace that were added. A node repeats them on each new connection.
    this.firstUpdates = new Map(); // The time of each node's first update.
    this.health = [];
    this.faults = [];
    this.machines = {};
    this.replicas = new Map();
    this.sent = new Map(); // Messages between nodes that are in flight, by sender, receiver and key.
    this.early = new Map(); // Arrivals that were reported before their sender reported the message.
    this.base = null;
    this.now = 0;
  }

  /** Converts a timestamp to microseconds since the start of the trace. */
  time(us) {
    this.base ??= us;
    return Math.max(0, us - this.base);
  }

  /** Adds one update from a node, which covers about a tenth of a second. */
  addUpdate({ node, now, messages, arrived, events, replicas, earlier = [] }) {
    this.now = Math.max(this.now, this.time(now));
    if (!this.firstUpdates.has(node)) this.firstUpdates.set(node, now);
    for (const [at, source, target, key, kind, isResponse, isIdle, name, text, translations] of messages) {
      const row = [this.time(at), key ? -1 : this.time(at), this.lanes.of(source), this.lanes.of(target), this.kinds.indexOf(kind), (isResponse ? 1 : 0) + (isIdle ? 2 : 0), this.texts.of(name), this.textIndex(text, translations)];
      this.messages.push(row);
      if (key) this.match(`${source} ${target} ${key}`, row, null);
    }
    for (const [at, source, key] of arrived) this.match(`${source} ${node} ${key}`, null, this.time(at));
    for (const [at, ...event] of events) this.addEvent(this.time(at), event);
    for (const [at, ...event] of earlier) {
      const key = JSON.stringify([at, event]);
      const since = this.firstUpdates.get(node);
      if (at < since && !this.earlier.has(key)) this.addEvent(at - this.base, event);
      this.earlier.add(key);
    }
    for (const [at, subject, ...state] of replicas) {
      const name = `${subject} ${node}`;
      if (!this.replicas.has(name)) this.replicas.set(name, { subject, who: node, states: [] });
      this.replicas.get(name).states.push([this.time(at), ...state]);
    }
  }

  addEvent(at, [who, what, where, text, translations]) {
    this.events.push([at, this.lanes.of(who), this.texts.of(what), this.subjects.of(where), this.textIndex(text, translations)]);
  }

  /** Returns the index of a text, and stores its translations at the same index. A node of an older version sends none. */
  textIndex(text, translations = {}) {
    const index = this.texts.of(text);
    for (const [name, translated] of Object.entries(translations)) (this.translations[name] ??= { texts: [] }).texts[index] = translated;
    return index;
  }

  /** Pairs a sent message with its arrival, whichever is reported first. Identical messages are paired in order. */
  match(name, row, at) {
    const [mine, others] = row ? [this.sent, this.early] : [this.early, this.sent];
    const waiting = others.get(name);
    if (!waiting) {
      if (!mine.has(name)) mine.set(name, []);
      mine.get(name).push(row || at);
      return;
    }
    const found = waiting.shift();
    if (!waiting.length) others.delete(name);
    if (row) row[1] = Math.max(row[0], found);
    else found[1] = Math.max(found[0], at);
  }

  /** Records the states of the hosts: {name: {state, cut: [ids of unreachable nodes], text}}, and the counts of unhealthy partitions. */
  addHostStates({ machines, health, now }) {
    const at = this.time(now);
    this.now = Math.max(this.now, at); // Time also passes while no node is running.
    this.health.push([at, health]);
    for (const [name, { state, cut, text }] of Object.entries(machines)) {
      const states = (this.machines[name] ??= []);
      if (states.at(-1)?.[1] !== state) states.push([at, state]);
      const open = this.faults.find((fault) => fault.open && fault[2][0] === name);
      if (open && (!cut || open[3] !== text)) open.open = false;
      if (cut && !this.faults.some((fault) => fault.open && fault[2][0] === name)) this.faults.push(Object.assign([at, at, [name], text, text], { open: true }));
    }
  }

  /** Returns the whole trace in the viewer's format. */
  content() {
    const end = Math.max(1, this.now - DISPLAY_DELAY_US);
    const begin = Math.max(0, end - KEPT_US);
    this.forget(begin);
    for (const fault of this.faults) if (fault.open) fault[1] = end;
    return {
      live: true, origin_us: this.base, health: this.health, begin_us: begin, end_us: end, nodes: this.nodeCount, kinds: this.kinds, lanes: this.lanes.table, texts: this.texts.table, subjects: this.subjects.table,
      messages: this.messages.slice(0, lowerBound(this.messages.length, (place) => this.messages[place][0], end)), events: this.events, faults: this.faults, machines: this.machines,
      replicas: [...this.replicas.values()], translations: this.translations, violations: [], title: this.title, verdict: "live", summary: "", command: "",
    };
  }

  forget(begin) {
    this.messages.sort((a, b) => a[0] - b[0]);
    this.events.sort((a, b) => a[0] - b[0]);
    const old = Math.max(this.messages.length - KEPT_MESSAGES, lowerBound(this.messages.length, (place) => this.messages[place][0], begin));
    if (old > 0) this.messages.splice(0, old);
    const oldEvents = this.events.splice(0, lowerBound(this.events.length, (place) => this.events[place][0], begin));
    this.events.unshift(...oldEvents.filter((row) => LASTING_EVENTS.includes(this.texts.table[row[2]])).slice(-KEPT_OLD_EVENTS));
    this.health.splice(0, Math.max(0, this.health.findLastIndex(([at]) => at <= begin)));
    for (const { states } of this.replicas.values()) states.splice(0, Math.max(0, lowerBound(states.length, (place) => states[place][0], begin) - 1));
    this.faults = this.faults.filter((fault) => fault[1] >= begin);
    const late = this.now - 5e6; // An older message is lost, or its sender will never report it.
    for (const [name, rows] of this.sent) if (rows.every((row) => row[0] < late)) this.sent.delete(name);
    for (const [name, times] of this.early) if (times.every((at) => at < late)) this.early.delete(name);
  }
}

/** Downloads the trace as a self-contained page that works without the cluster or a network. */
async function save(live) {
  const page = await (await fetch("empty")).text();
  const data = JSON.stringify({ ...live.content(), live: false, verdict: "recorded", summary: new Date().toString() }).replaceAll("<", "\\u003c");
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([page.replace("{{data}}", () => data)], { type: "text/html" }));
  link.download = `${live.title.replaceAll(/[^\w-]+/g, "-")}.html`;
  link.click();
  URL.revokeObjectURL(link.href);
}

function addLiveButton(id, text, act) {
  element("help-button").before(Object.assign(actionButton(text, act), { id }));
}

function openLive() {
  writeTexts();
  followTheme(() => {});
  document.body.classList.toggle("embedded", Boolean(outerRoot()));
  let live = null;
  let isOpen = false;
  let dueAt = 0;
  openStream("../", "api/film", (update) => {
    if (update.kinds) {
      live = new LiveTrace(update.nodes, update.kinds, update.title);
      return;
    }
    if (update.machines) live.addHostStates(update);
    else live.addUpdate(update);
    const began = performance.now();
    if (live.now < DISPLAY_DELAY_US * 2 || began < dueAt) return;
    if (isOpen) {
      growTrace(live.content());
      const took = performance.now() - began;
      dueAt = began + Math.max(state.following ? UPDATE_MS : PAUSED_UPDATE_MS, COST_FACTOR * took);
      return;
    }
    isOpen = true;
    openTrace(live.content());
    addLiveButton("save", t("live.save"), () => save(live));
    addLiveButton("now", t("live.now"), () => goTo(model.end));
    goTo(model.end);
    showRange(model.end - FIRST_SPAN_US, model.end);
  });
}

openLive();
