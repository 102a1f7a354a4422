"use strict";
// Opens a trace, holds the state of the page, and redraws it.

const HIDDEN_MARKS = ["hw", "group", "node", "topic", "client"];
const LONGEST_REST_MS = 500; // On a busy machine, one interrupted redraw must not make the page ignore the user for seconds.
const state = {
  from: 0, to: 1, cursor: 0, limit: Infinity, playing: false, search: "", steps: null,
  following: false, // Whether the cursor follows the end of a live trace.
  partition: "", // The partition that is shown if the focus names none.
  chosenStep: null, // The step of a student's node that the user went to. Several steps can have the same time.
  // The filters of the timeline:
  kinds: { raft: true, control: true, fetch: true, produce: true, consume: false, group: false, client: false }, idle: false,
  marks: Object.fromEntries(Object.keys(MARKS).map((what) => [what, !HIDDEN_MARKS.includes(what)])), shown: {}, hovered: null,
};
const timeline = new Timeline(element("timeline"), state);
const overview = new Overview(element("overview"), state);
let waiting = false;

/** Schedules a redraw. Slow redraws are spaced out so that drawing takes about a third of the time. */
function redraw() {
  if (waiting) return;
  waiting = true;
  const rest = redraw.last + Math.min(redraw.cost * 2, LONGEST_REST_MS) - performance.now();
  if (rest > 10) setTimeout(() => requestAnimationFrame(draw), rest);
  else requestAnimationFrame(draw);
}
Object.assign(redraw, { last: 0, cost: 0 });

function draw() {
  const began = performance.now();
  waiting = false;
  showTabs();
  if (shownFocus.view === "timeline") {
    timeline.draw();
    overview.draw();
  } else {
    drawPicture();
  }
  showNumbers(state.cursor);
  drawStepPanel();
  markCurrentCause();
  showEvents();
  showSlider();
  Object.assign(redraw, { last: performance.now(), cost: performance.now() - began });
}

/** Shows the time, and marks the faults on the slider. */
function showSlider() {
  const share = (at) => (Math.min(Math.max(at, model.begin), model.end) - model.begin) / (model.end - model.begin);
  element("clock").textContent = trace.origin_us === undefined ? `${seconds(state.cursor, 6)} s` : clockText(state.cursor);
  document.body.classList.toggle("following", state.following);
  element("slider").value = String(Math.round(share(state.cursor) * 10000));
  patchChildren(element("fault-marks"), trace.faults.filter(([from]) => from <= state.limit).map(([from, to]) => (
    tag("i", { style: `left: ${share(from) * 100}%; width: ${(share(to) - share(from)) * 100}%` }))));
}

const KEYS = {
  ArrowLeft: (event) => (event.shiftKey ? stepEvents(-1) : stepCursor(-1)),
  ArrowRight: (event) => (event.shiftKey ? stepEvents(1) : stepCursor(1)),
  ",": () => stepMessages(-1),
  ".": () => stepMessages(1),
  "[": () => moveByStep(-1),
  "]": () => moveByStep(1),
  " ": () => play(!state.playing),
  "+": () => zoom(0.6),
  "=": () => zoom(0.6),
  "-": () => zoom(1 / 0.6),
  Home: () => goTo(model.begin),
  End: () => goTo(model.end),
  v: () => showMoment(),
  w: () => whyHere(),
  "?": () => element("help").showModal(),
};

function listenToControls() {
  document.addEventListener("keydown", (event) => {
    const { tagName, type } = event.target;
    if (!element("bar").getClientRects().length) return; // The page shows something else, and needs the keys for scrolling.
    if (tagName === "TEXTAREA" || tagName === "SELECT" || (tagName === "INPUT" && type !== "range" && type !== "checkbox")) return;
    if (event.key === " " && type === "checkbox") return;
    if ((event.key === " " || event.key === "Enter") && /^(BUTTON|A|SUMMARY)$/.test(tagName)) return;
    if (event.key.length === 1 && !element("character-keys").checked) return; // Speech input can type such keys by accident.
    const act = KEYS[event.key];
    if (!act || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    act(event);
  });
  const press = { "to-start": KEYS.Home, "step-back": () => stepCursor(-1), "step-on": () => stepCursor(1), play: KEYS[" "],
    "zoom-in": KEYS["+"], "zoom-out": KEYS["-"], "help-button": KEYS["?"], "why-close": () => (element("why").hidden = true) };
  for (const [id, act] of Object.entries(press)) element(id).addEventListener("click", act);
  element("slider").addEventListener("input", (event) => goTo(model.begin + (Number(event.target.value) / 10000) * (model.end - model.begin)));
  element("search").addEventListener("input", (event) => {
    state.search = event.target.value;
    redraw();
  });
  element("partition").addEventListener("change", (event) => viewer.show({ partition: event.target.value, offset: null }));
  for (const each of document.querySelectorAll("main, #events")) new ResizeObserver(redraw).observe(each);
}

/** Opens at the time in the URL fragment (`#12.5`, or `#12.5,0.2` to show 0.2 seconds), or else at the key moment. */
function begin() {
  viewer.show({ ...trace.focus, at: null });
  const [at, span] = window.location.hash.slice(1).split(",").map(Number);
  if (at > 0) {
    goTo(at * 1e6);
    showRange(state.cursor - (span || 0.5) * 5e5, state.cursor + (span || 0.5) * 5e5);
  } else if (trace.moment || model.violations.length || trace.focus?.at !== undefined) {
    showMoment();
  } else {
    goTo(model.isSampled ? model.end : model.begin);
    centreOn(state.cursor, 0.2e6);
  }
  const view = new URLSearchParams(window.location.search).get("view");
  if (VIEWS.includes(view)) selectView(view);
}

function openTrace(first) {
  showTrace(first);
  element("loading").hidden = true;
  writeTexts();
  element("search").placeholder = t("events.search");
  for (const key of Object.keys(SPEEDS)) element("speed").append(new Option(t(`speed.${key}`), key, key === "normal", key === "normal"));
  followTheme(() => {
    buildFilters();
    redraw();
  });
  buildHead();
  buildSummary();
  buildStepPanel();
  buildSubjects();
  listenToTimeline();
  listenToOverview();
  listenToControls();
  begin();
  window.addEventListener("hashchange", () => /^#?[\d.,]*$/.test(window.location.hash) && begin());
}

/** Shows a longer version of the current trace. */
function growTrace(next) {
  const count = model.subjects.length;
  showTrace(next);
  if (model.subjects.length !== count) buildSubjects();
  if (state.following) {
    const span = state.to - state.from;
    state.cursor = model.end;
    showRange(model.end - span, model.end);
  }
  redraw();
}

const stored = element("film");
if (stored) openTrace(JSON.parse(stored.textContent));
