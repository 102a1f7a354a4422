"use strict";
// The viewer's controls: cursor, zoom, filters, the event list and the summary.

const SPEEDS = [["slow", 1 / 40], ["normal", 1 / 12], ["fast", 1 / 4]]; // The fraction of the visible time range that is played per second.
const LIST_LINES = 80;
const MAIN_LOGS = 6;
const OFF = ["hw", "group", "node", "topic", "client"]; // Event markers that are hidden by default.
const AREAS = ["response", "lost", "down", "paused", "fault", "stale"];

/** Returns the logs to show by default: the quorum, plus the log named in the violation or else the longest logs. */
function mainSubjects() {
  const broken = trace.violations.length && model.subjects.find((subject) => new RegExp(`\\b${subject}\\b`).test(trace.violations[0].text));
  if (broken) return new Set([broken, "quorum"]);
  const logs = model.subjects.filter((subject) => subject !== "quorum" && !subject.startsWith("__") && model.lastEnd(subject) > 0);
  return new Set(["quorum", ...logs.sort((a, b) => model.lastEnd(b) - model.lastEnd(a)).slice(0, window.innerWidth > 900 ? MAIN_LOGS : 1)]);
}

const element = (id) => document.getElementById(id);
const shownKinds = { raft: true, control: true, fetch: true, produce: true, consume: false, group: false, client: false };
const state = {
  from: 0, to: 1, cursor: 0, kinds: shownKinds, idle: false,
  marks: Object.fromEntries(Object.keys(MARKS).map((what) => [what, !OFF.includes(what)])),
  shown: {}, hovered: null, playing: false, search: "",
  following: false, // Whether the cursor follows the end of a live trace.
};
const timeline = new Timeline(element("timeline"), state);
const overview = new Overview(element("overview"), state);
const strips = new Strips(element("strips"), state);
const viewer = { onNode: null }; // An embedding page can set this callback. It receives the name of a clicked node and the click position.
let waiting = false;

/** Schedules a redraw. Slow redraws are spaced out so that drawing takes at most a third of the time. */
function redraw() {
  if (waiting) return;
  waiting = true;
  const rest = redraw.last + redraw.cost * 2 - performance.now();
  if (rest > 10) setTimeout(() => requestAnimationFrame(draw), rest);
  else requestAnimationFrame(draw);
}
Object.assign(redraw, { last: 0, cost: 0 });

function draw() {
  const began = performance.now();
  waiting = false;
  timeline.draw();
  overview.draw();
  strips.draw();
  showNumbers(state.cursor);
  showEvents();
  element("clock").textContent = `${seconds(state.cursor, 6)} s`;
  element("slider").value = String(Math.round(((state.cursor - model.begin) / (model.end - model.begin)) * 10000));
  Object.assign(redraw, { last: performance.now(), cost: performance.now() - began });
}

// Time

function showRange(from, to) {
  const span = Math.min(model.end - model.begin, Math.max(50, to - from));
  state.from = Math.max(model.begin, Math.min(model.end - span, from));
  state.to = state.from + span;
  redraw();
}

function zoom(factor, around = state.cursor) {
  const share = (around - state.from) / (state.to - state.from);
  const span = Math.min(model.end - model.begin, Math.max(50, (state.to - state.from) * factor));
  showRange(around - share * span, around + (1 - share) * span);
}

function goTo(us) {
  state.cursor = Math.max(model.begin, Math.min(model.end, us));
  state.following = trace.live === true && us >= model.end;
  const span = state.to - state.from;
  if (state.cursor < state.from || state.cursor > state.to) showRange(state.cursor - span / 3, state.cursor + (span * 2) / 3);
  redraw();
}

/** Moves the cursor by `count` events. A negative count moves it backwards. */
function stepEvents(count) {
  const list = listed();
  const behind = lowerBound(list.length, (place) => list[place].at, state.cursor + (count > 0 ? 1 : 0));
  const index = count > 0 ? behind + count - 1 : behind + count;
  if (list.length) goTo(list[Math.max(0, Math.min(list.length - 1, index))].at);
}

function stepMessages(count) {
  const direction = Math.sign(count);
  let index = lowerBound(model.messageCount, (place) => model.sent[place], state.cursor + (direction > 0 ? 1 : 0)) - (direction > 0 ? 0 : 1);
  for (; index >= 0 && index < model.messageCount; index += direction) {
    const message = model.message(index);
    if (state.kinds[message.kind] && (state.idle || !message.idle)) {
      goTo(message.at);
      return;
    }
  }
}

function play(playing) {
  state.playing = playing;
  element("play").textContent = playing ? "❚❚" : "▶";
  label(element("play"), t(playing ? "stop" : "play"));
  let last = null;
  const frame = (now) => {
    if (!state.playing) return;
    if (last !== null) {
      const share = Number(element("speed").value);
      const span = state.to - state.from;
      state.cursor = Math.min(model.end, state.cursor + ((now - last) / 1000) * span * share);
      if (state.cursor > state.from + span * 0.7) showRange(state.cursor - span * 0.7, state.cursor + span * 0.3);
      if (state.cursor >= model.end) play(false);
      redraw();
    }
    last = now;
    requestAnimationFrame(frame);
  };
  if (playing) requestAnimationFrame(frame);
}

// The event list

/** Returns the events that contain all search words or, without a search, the events whose markers are enabled. */
function listed() {
  const key = `${state.search} ${Object.values(state.marks)}`;
  if (listed.key !== key || listed.model !== model) {
    listed.key = key;
    listed.model = model;
    const words = state.search.toLowerCase().split(/\s+/).filter(Boolean);
    listed.events = model.events.filter((event) => {
      if (!words.length) return state.marks[event.what] ?? true;
      const text = `${event.who} ${event.what} ${event.where} ${event.text} ${localize(event.text)}`.toLowerCase();
      return words.every((word) => text.includes(word));
    });
  }
  return listed.events;
}

function showEvents() {
  const list = listed();
  const next = lowerBound(list.length, (place) => list[place].at, state.cursor + 1);
  const first = Math.max(0, next - LIST_LINES / 2);
  const shown = list.slice(first, first + LIST_LINES);
  const key = `${listed.key} ${next} ${state.cursor === list[next - 1]?.at} ${shown.length} ${shown[0]?.at} ${shown.at(-1)?.at}`;
  if (showEvents.key === key) return; // Keep the elements under the pointer while a live trace grows.
  showEvents.key = key;
  const box = element("events");
  const lines = shown.map((event, index) => eventLine(event, first + index, next));
  box.replaceChildren(...lines);
  const current = lines[Math.max(0, next - 1 - first)];
  if (current) box.scrollTop = current.offsetTop - box.offsetTop - box.clientHeight * 0.4;
}

function eventLine(event, index, next) {
  const line = document.createElement("li");
  line.className = `${index < next ? "past" : "future"}${event.at === state.cursor ? " now" : ""} ${event.what.toLowerCase()}`;
  const where = event.where ? `${event.where} ` : "";
  for (const [tag, text] of [["span", seconds(event.at, 6)], ["b", event.who], ["span", `${where}${localize(event.text)}`]]) {
    const cell = document.createElement(tag);
    cell.textContent = text;
    if (tag === "b") cell.style.color = nodeColour(event.who);
    line.append(cell);
  }
  const why = document.createElement("button");
  why.textContent = t("why");
  why.addEventListener("click", (click) => {
    click.stopPropagation();
    goTo(event.at);
    showWhy(event);
  });
  line.append(why);
  line.addEventListener("click", () => goTo(event.at));
  return line;
}

/** Shows the causes of the last listed event at or before the cursor. */
function whyHere() {
  const list = listed();
  const index = lowerBound(list.length, (place) => list[place].at, state.cursor + 1) - 1;
  if (index >= 0) showWhy(list[index]);
}

// Pointer and keyboard input

function tip(text, x, y) {
  const box = element("tip");
  box.hidden = !text;
  if (!text) return;
  box.textContent = text;
  box.style.left = `${Math.min(x + 14, window.innerWidth - box.offsetWidth - 8)}px`;
  box.style.top = `${Math.min(y + 14, window.innerHeight - box.offsetHeight - 8)}px`;
}

function textOf(mark) {
  if (mark.event) return `${mark.event.who}  ${mark.event.where}\n${localize(mark.event.text)}\n${t("tip.at", { at: seconds(mark.event.at, 6) })}`;
  if (mark.leadership) {
    const { from, to } = mark.leadership;
    return `${t("tip.leads", { subject: mark.subject, ...mark.leadership })}\n${t("tip.span", { from: seconds(from, 3), to: seconds(to, 3) })}`;
  }
  const message = model.message(mark.index);
  const took = message.arrives < 0 ? t("tip.lost") : t("tip.took", { ms: ((message.arrives - message.at) / 1000).toFixed(3) });
  return `${message.from} → ${message.to}  ${t(`kind.${message.kind}`)}\n${messageText(message)}\n${t("tip.at", { at: seconds(message.at, 6) })}, ${took}`;
}

function listenToTimeline() {
  const canvas = element("timeline");
  const touching = new Map(); // The active pointers by id. Two pointers pinch to zoom.
  let dragged = null;
  const spread = () => {
    const [one, other] = [...touching.values()];
    return Math.max(20, Math.abs(one - other));
  };
  canvas.addEventListener("pointerdown", (event) => {
    touching.set(event.pointerId, event.offsetX);
    dragged = { x: event.offsetX, from: state.from, moved: touching.size > 1, spread: touching.size > 1 ? spread() : 0 };
    canvas.setPointerCapture(event.pointerId);
  });
  canvas.addEventListener("pointermove", (event) => {
    if (touching.has(event.pointerId)) touching.set(event.pointerId, event.offsetX);
    if (dragged && touching.size > 1) {
      zoom(dragged.spread / spread(), timeline.us(Math.max(GUTTER, event.offsetX)));
      dragged.spread = spread();
      return;
    }
    if (dragged && Math.abs(event.offsetX - dragged.x) > 3) dragged.moved = true;
    if (dragged && dragged.moved) {
      const span = state.to - state.from;
      const from = dragged.from - ((event.offsetX - dragged.x) / (timeline.width - GUTTER)) * span;
      state.following = false;
      showRange(from, from + span);
      return;
    }
    const mark = timeline.at(event.offsetX, event.offsetY);
    if (mark !== state.hovered) {
      state.hovered = mark;
      redraw();
    }
    canvas.style.cursor = viewer.onNode && timeline.nodeAt(event.offsetX, event.offsetY) ? "pointer" : "";
    tip(mark ? textOf(mark) : "", event.clientX, event.clientY);
  });
  canvas.addEventListener("pointerup", (event) => {
    touching.delete(event.pointerId);
    if (dragged && !dragged.moved) {
      const node = viewer.onNode && timeline.nodeAt(event.offsetX, event.offsetY);
      const mark = timeline.at(event.offsetX, event.offsetY);
      if (node) viewer.onNode(node, event.clientX, event.clientY);
      else goTo(mark && mark.event ? mark.event.at : timeline.us(Math.max(GUTTER, event.offsetX)));
      if (event.pointerType === "touch") tip(mark ? textOf(mark) : "", event.clientX, event.clientY);
    }
    dragged = null;
  });
  canvas.addEventListener("pointercancel", () => {
    touching.clear();
    dragged = null;
  });
  canvas.addEventListener("pointerleave", (event) => event.pointerType === "touch" || tip("", 0, 0));
  canvas.addEventListener("wheel", (event) => {
    if (event.ctrlKey || !event.shiftKey && Math.abs(event.deltaY) > Math.abs(event.deltaX)) {
      event.preventDefault();
      zoom(Math.exp(event.deltaY / 400), timeline.us(Math.max(GUTTER, event.offsetX)));
    } else {
      event.preventDefault();
      const shift = ((event.deltaX || event.deltaY) / timeline.width) * (state.to - state.from);
      showRange(state.from + shift, state.to + shift);
    }
  }, { passive: false });
}

function listenToOverview() {
  const canvas = element("overview");
  let held = false;
  const move = (event) => {
    const span = state.to - state.from;
    const at = overview.us(event.offsetX);
    goTo(at);
    showRange(at - span / 2, at + span / 2);
  };
  canvas.addEventListener("pointerdown", (event) => {
    held = true;
    canvas.setPointerCapture(event.pointerId);
    move(event);
  });
  canvas.addEventListener("pointermove", (event) => held && move(event));
  canvas.addEventListener("pointerup", () => (held = false));
}

const KEYS = {
  ArrowLeft: (event) => stepEvents(event.shiftKey ? -10 : -1),
  ArrowRight: (event) => stepEvents(event.shiftKey ? 10 : 1),
  ",": () => stepMessages(-1),
  ".": () => stepMessages(1),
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
    if (tagName === "TEXTAREA" || tagName === "SELECT" || (tagName === "INPUT" && type !== "range")) return;
    if ((event.key === " " || event.key === "Enter") && /^(BUTTON|A|SUMMARY)$/.test(tagName)) return;
    const act = KEYS[event.key];
    if (!act || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    act(event);
  });
  const press = { "to-start": KEYS.Home, "step-back": () => stepEvents(-1), "step-on": () => stepEvents(1), play: KEYS[" "],
    "zoom-in": KEYS["+"], "zoom-out": KEYS["-"], "help-button": KEYS["?"], "why-close": () => (element("why").hidden = true) };
  for (const [id, act] of Object.entries(press)) element(id).addEventListener("click", act);
  element("slider").addEventListener("input", (event) => goTo(model.begin + (Number(event.target.value) / 10000) * (model.end - model.begin)));
  element("search").addEventListener("input", (event) => {
    state.search = event.target.value;
    redraw();
  });
  element("strips").addEventListener("pointermove", (event) => tip(strips.textAt(event.offsetX, event.offsetY) || "", event.clientX, event.clientY));
  element("strips").addEventListener("pointerleave", () => tip("", 0, 0));
  window.addEventListener("resize", redraw);
}

// Labels, legend and filters

/** Sets the tooltip and the accessible name of an element. */
function label(thing, text) {
  thing.title = text;
  thing.setAttribute("aria-label", text);
}

/** Fills in the static texts of the page in the current language. */
function writeTexts() {
  document.documentElement.lang = language;
  for (const each of document.querySelectorAll("[data-text]")) each.textContent = t(each.dataset.text);
  for (const each of document.querySelectorAll("[data-title]")) label(each, t(each.dataset.title));
  element("search").placeholder = t("events.search");
}

/** Returns a legend entry with an icon. With `act`, the entry is a toggle button. */
function sample(draw, text, isOn, act) {
  const made = document.createElement(act ? "button" : "i");
  const picture = document.createElement("canvas");
  made.append(picture, text);
  const show = () => {
    picture.width = 44;
    picture.height = 28;
    const context = picture.getContext("2d");
    context.setTransform(2, 0, 0, 2, 0, 0);
    draw(context);
    if (act) made.setAttribute("aria-pressed", String(isOn()));
  };
  show();
  if (act) {
    made.addEventListener("click", () => {
      act();
      show();
      redraw();
    });
  }
  return made;
}

function drawArrow(context, colour, dash, isLost) {
  context.strokeStyle = context.fillStyle = colour;
  context.lineWidth = 1.5;
  context.setLineDash(dash);
  context.beginPath();
  context.moveTo(1, 7);
  context.lineTo(isLost ? 14 : 19, 7);
  context.stroke();
  if (isLost) {
    context.fillRect(13, 6.25, 8, 1.5);
    context.fillRect(16.25, 3, 1.5, 8);
    return;
  }
  context.beginPath();
  context.moveTo(21, 7);
  context.lineTo(15, 4);
  context.lineTo(15, 10);
  context.fill();
}

const AREA_PICTURES = {
  response: (context) => drawArrow(context, colours.soft, [4, 2], false),
  lost: (context) => drawArrow(context, colours.soft, [2, 2], true),
  down: (context) => {
    context.strokeStyle = colours.red;
    for (let x = -8; x < 22; x += 5) {
      context.moveTo(x, 12);
      context.lineTo(x + 10, 2);
    }
    context.stroke();
    context.strokeStyle = colours.soft;
    context.strokeRect(0.5, 2.5, 21, 9);
  },
  paused: (context) => {
    context.fillStyle = colours.line;
    context.fillRect(0, 2, 22, 10);
    context.strokeStyle = colours.soft;
    context.strokeRect(0.5, 2.5, 21, 9);
  },
  fault: (context) => {
    context.fillStyle = withAlpha(colours.red, 0.2);
    context.fillRect(0, 0, 22, 14);
  },
  stale: (context) => {
    context.fillStyle = withAlpha(colours.accent, 0.6);
    context.fillRect(0, 8, 22, 3);
  },
};

/** Builds the legend, whose entries are also the filters. */
function buildFilters() {
  const arrows = trace.kinds.map((kind) => sample((context) => drawArrow(context, kindColour(kind), [], false), t(`kind.${kind}`), () => state.kinds[kind], () => (state.kinds[kind] = !state.kinds[kind])));
  const idle = sample((context) => drawArrow(context, colours.line, [], false), t("kind.idle"), () => state.idle, () => (state.idle = !state.idle));
  const marks = Object.entries(MARKS).map(([what, [colour, shape]]) => {
    const draw = (context) => {
      context.fillStyle = colours[colour];
      drawShape(context, shape, 11, 7, shape === "tick" ? 4 : 5);
    };
    return sample(draw, t(`mark.${what}`), () => state.marks[what], () => (state.marks[what] = !state.marks[what]));
  });
  const areas = AREAS.map((area) => sample(AREA_PICTURES[area], t(`area.${area}`)));
  const all = [...arrows, idle, ...marks];
  const isOff = (each) => each.getAttribute("aria-pressed") === "false";
  const rest = document.createElement("details");
  rest.append(textElement("summary", t("legend.more")), ...all.filter(isOff));
  element("filters").replaceChildren(...all.filter((each) => !isOff(each)), ...areas, rest);
}

/** Builds a toggle button for each log. A new log is shown if `mainSubjects` selects it. */
function buildSubjects() {
  const main = mainSubjects();
  for (const subject of model.subjects) state.shown[subject] ??= main.has(subject);
  const buttons = model.subjects.map((subject) => {
    const button = document.createElement("button");
    button.textContent = subject;
    const show = () => button.setAttribute("aria-pressed", String(state.shown[subject]));
    show();
    button.addEventListener("click", () => {
      state.shown[subject] = !state.shown[subject];
      show();
      redraw();
    });
    return button;
  });
  const isRest = (button) => buttons.length > MAIN_LOGS && !main.has(button.textContent);
  const rest = document.createElement("details");
  rest.append(textElement("summary", t("legend.more")), ...buttons.filter(isRest));
  element("subjects").replaceChildren(...buttons.filter((button) => !isRest(button)), ...(rest.children.length > 1 ? [rest] : []));
}

function buildHead() {
  element("title").textContent = localize(trace.title);
  element("command").textContent = element("command").title = trace.command;
  element("command").hidden = !trace.command;
  const verdict = element("verdict");
  const isBroken = trace.violations.length > 0;
  verdict.textContent = isBroken ? t("verdict.broken") : trace.verdict === "good" ? t("verdict.good") : trace.verdict;
  verdict.title = localize(trace.summary);
  verdict.className = isBroken ? "broken" : "";
  verdict.hidden = !trace.verdict;
}

// The summary

function textElement(tag, text, className = "") {
  const made = document.createElement(tag);
  made.textContent = text;
  made.className = className;
  return made;
}

/** Returns a paragraph that starts with a bold label. */
function sentence(head, text, className) {
  const made = textElement("p", "", className);
  made.append(textElement("b", `${head} `), text);
  return made;
}

function actionButton(text, act, className) {
  const made = textElement("button", text, className);
  made.addEventListener("click", act);
  return made;
}

/** Formats a fault of a plan, such as `1200 ms +300 kill n2`, for display. */
function faultText(from, text) {
  const [, lasts, what] = /^\d+ ms \+(\d+) (.*)$/.exec(text) || [null, 0, text];
  return `${seconds(from, 1)} s  ${localize(what)}${Number(lasts) ? `, ${Number(lasts) / 1000} s` : ""}`;
}

/** Builds the summary: the violation and the disabled safety rules, or the totals of a passing run, followed by the injected faults. */
function buildSummary() {
  const box = element("summary");
  box.hidden = !trace.figures;
  if (!trace.figures) return;
  const [first] = trace.violations;
  box.className = first ? "broken" : "";
  const parts = [textElement("h2", t(first ? "summary.broken" : "summary.good"))];
  for (const rule of trace.rules) {
    parts.push(sentence(t("summary.rule"), localize(rule.sentence)), sentence(t("summary.hazard"), localize(rule.hazard)));
  }
  if (first) {
    if (first.statement) parts.push(sentence(t("summary.promise"), localize(first.statement)));
    parts.push(textElement("p", first.text.split("\n").slice(0, 2).map(localize).join(" "), "what"));
    if (first.before || first.after) parts.push(sentence(`${t("summary.before")}:`, localize(first.before)), sentence(`${t("summary.after")}:`, localize(first.after)));
    const violation = model.violations[0];
    const buttons = textElement("div", "", "buttons");
    buttons.append(actionButton(t("summary.moment"), showMoment, "primary"), actionButton(t("why"), () => violation && showWhy(violation)));
    parts.push(buttons);
  } else {
    parts.push(textElement("p", t(trace.figures.lost ? "summary.lost" : "summary.figures", trace.figures)));
  }
  if (trace.faults.length) {
    const list = document.createElement("ul");
    for (const [from, , , , text] of trace.faults.slice(0, 12)) {
      const line = document.createElement("li");
      line.append(actionButton(faultText(from, text), () => goTo(from)));
      list.append(line);
    }
    parts.push(textElement("p", t("summary.faults"), "done"), list);
  } else if (!first) {
    parts.push(textElement("p", t("summary.nothing"), "done"));
  }
  box.replaceChildren(...parts);
}

/** Moves to the key moment, and zooms to include the events that led to it. */
function showMoment() {
  const moment = trace.moment || (model.violations.length && { at: model.violations[0].at, from: model.violations[0].at - 4e5, to: model.violations[0].at + 1e5 });
  if (!moment) return;
  goTo(moment.at);
  showRange(moment.from, moment.to);
}

/** Opens at the time in the URL fragment (`#12.5`, or `#12.5,0.2` to show 0.2 seconds), or else at the key moment. */
function begin() {
  const [at, span] = window.location.hash.slice(1).split(",").map(Number);
  if (at > 0) {
    goTo(at * 1e6);
    showRange(state.cursor - (span || 0.5) * 5e5, state.cursor + (span || 0.5) * 5e5);
  } else if (trace.moment || model.violations.length) {
    showMoment();
  } else {
    goTo(model.begin);
    showRange(model.begin, model.begin + 0.2e6);
  }
}

function openTrace(first) {
  showTrace(first);
  writeTexts();
  for (const [key, share] of SPEEDS) element("speed").append(new Option(t(`speed.${key}`), share, key === "normal", key === "normal"));
  followTheme(() => {
    buildFilters();
    redraw();
  });
  element("legend").open = window.innerWidth > 900;
  buildHead();
  buildSummary();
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
