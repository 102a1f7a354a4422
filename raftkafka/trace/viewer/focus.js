"use strict";
// What the viewer shows: the view, the partition, the messages and the caption. `viewer` is the interface for pages that embed it.

const VIEWS = ["logs", "raft", "timeline"];
const BUSY_US = 20e6;
const shownFocus = { view: "logs", partition: null, messages: null, caption: "", nodes: [], offset: null, clients: true, contents: [] };

const viewer = {
  onNode: null, // A callback for a click on a node. It receives the node's name and the position of the click.
  onMessage: null, // A callback for a click on a Raft message. It receives the message and the position of the click.

  /** Applies the given fields of a focus (see `focus.py`). With `animate`, the cursor plays forward to `at` instead of jumping. */
  show({ at = null, animate = false, ...fields }) {
    if (fields.view && fields.view !== "timeline") shownFocus.messagesView = fields.view;
    else if (fields.messages) shownFocus.messagesView = shownFocus.view;
    Object.assign(shownFocus, fields);
    showCaptionBar();
    if (!model) return;
    if (fields.messages || fields.partition) focusTimeline();
    if (at !== null) {
      play(false);
      centreOn(at);
      if (animate && at > state.cursor && !window.matchMedia("(prefers-reduced-motion: reduce)").matches) playTo(at);
      else goTo(at);
    }
    redraw();
  },

  /** Shows the buttons for the previous and the next step: {previous, next, label}. Null removes them. */
  setSteps(steps) {
    state.steps = steps;
    showCaptionBar();
  },

  /** Hides everything after a time, including the verdict. Null shows the whole run again. */
  setLimit(us) {
    state.limit = us ?? Infinity;
    document.body.classList.toggle("limited", Number.isFinite(state.limit));
    if (model) goTo(state.cursor);
  },
};

function partitionNames() {
  return model.subjects.filter((subject) => subject !== QUORUM);
}

/** Returns the first partition that a text names, or undefined. */
function partitionIn(text) {
  return (text.match(/[\w.-]+-\d+/g) || []).find((name) => model.replicas.has(name));
}

/** Returns the partition in the violation, or the one whose leader changes at the key moment, or else the longest. */
function defaultPartition() {
  const named = trace.violations.length && partitionIn(trace.violations[0].text);
  const own = partitionNames().filter((subject) => !subject.startsWith("__"));
  const changed = trace.moment && model.events.find((event) => event.at >= trace.moment.at && event.what === "leader" && own.includes(event.where));
  return named || changed?.where || own.sort((a, b) => model.lastEnd(b) - model.lastEnd(a))[0] || partitionNames()[0] || "";
}

/** Returns a partition that has grown in the last few seconds, and prefers the one that is shown. */
function busyPartition() {
  const hasGrown = (subject) => [...model.replicas.get(subject)?.values() ?? []].some((rows) => (
    rows.at(-1)[4] > rows[Math.max(0, lowerBound(rows.length, (place) => rows[place][0], model.end - BUSY_US) - 1)][4]));
  return [state.partition, ...partitionNames()].find((subject) => !subject.startsWith("__") && hasGrown(subject));
}

function shownPartition() {
  if (model.replicas.has(shownFocus.partition)) return shownFocus.partition;
  if (trace.live && state.following) state.partition = busyPartition() ?? state.partition;
  const previous = state.partition; // While a trace grows, the choice stays on a partition that has records.
  if (trace.moment || !model.replicas.has(previous) || previous.startsWith("__") || !model.lastEnd(previous)) state.partition = model.defaultPartition ??= defaultPartition();
  return state.partition;
}

/** Returns the log that the picture shows. */
function shownSubject() {
  return shownFocus.view === "raft" ? QUORUM : shownPartition();
}

/** Returns the selected message kinds and names. A selection applies only to the view for which it was made. */
function shownMessages() {
  const { view, messages, messagesView = "logs" } = shownFocus;
  return (view === messagesView && messages) || DEFAULT_MESSAGES[view] || [];
}

/** Limits the timeline to the partition and the messages of the focus. */
function focusTimeline() {
  const { messages, partition } = shownFocus;
  if (partition) for (const subject of model.subjects) state.shown[subject] = subject === QUORUM || subject === partition;
  if (messages) {
    const named = new Set(trace.messages.filter((row) => messages.includes(trace.texts[row[6]])).map((row) => trace.kinds[row[4]]));
    for (const kind of trace.kinds) state.kinds[kind] = messages.includes(kind) || named.has(kind);
  }
  buildSubjects();
  buildFilters();
}

function showCaptionBar() {
  const { steps } = state;
  const step = (act, text, name) => steps && tag("button", { onclick: act, disabled: act ? undefined : "", "aria-label": t(name), title: t(name) }, text);
  element("caption").hidden = !shownFocus.caption && !steps;
  patchChildren(element("caption"), [
    step(steps?.previous, "‹", "step.previous"), tag("p", { role: "status" }, steps?.label && tag("b", {}, steps.label), shownFocus.caption), step(steps?.next, "›", "step.next"),
  ]);
}

function showTabs() {
  const { view } = shownFocus;
  const hasLog = (name) => name === "timeline" || (name === "raft") === model.replicas.has(QUORUM); // A project has only one kind of log.
  patchChildren(element("tabs"), VIEWS.filter((name) => !trace.is_project || hasLog(name)).map((name) => tag("button", {
    role: "tab", "aria-selected": String(name === view), "data-view": name, onclick: () => selectView(name),
  }, t(`view.${name}`))));
  element("picture").hidden = view === "timeline";
  element("diagram").hidden = view !== "timeline";
  element("numbers").hidden = view === "raft" || Boolean(state.steps);
  const select = element("partition");
  select.hidden = view !== "logs" || partitionNames().length < 2;
  patchChildren(select, partitionNames().map((name) => tag("option", { value: name }, name)));
  if (select.value !== shownPartition()) select.value = shownPartition();
}

function selectView(view) {
  shownFocus.view = view;
  if (view === "timeline" && !state.following) centreOn(state.cursor, state.to - state.from);
  redraw();
}

/** Moves to the key moment, in the view that shows it best. A focus that was saved with the trace has priority. */
function showMoment() {
  const [violation] = trace.violations;
  const moment = trace.moment || (model.violations.length ? { at: model.violations[0].at } : null);
  const saved = trace.focus || {};
  state.chosenStep = null;
  if (violation) {
    const offset = /(?:\bat(?: offsets?)? |\boffset |-\d+=)(\d+)(?: and (\d+))?/.exec(violation.text);
    const isRaft = /^Q\d/.test(violation.invariant);
    viewer.show({
      view: isRaft ? "raft" : "logs", partition: partitionIn(violation.text) ?? null, offset: offset && Number(offset[2] ?? offset[1]),
      nodes: violation.text.split("\n")[0].match(/\bn\d+\b/g) ?? [],
    });
  }
  viewer.show({ at: moment?.at, ...saved });
  if (moment?.from !== undefined && saved.at === undefined) centreOn(moment.at, 2 * (moment.at - moment.from));
}
