"use strict";
// The controls of the Timeline view: pointer input, the legend and the filters.

const MAIN_LOGS = 6;
const AREAS = ["response", "lost", "down", "paused", "fault", "stale"];

/** Returns the logs to show by default: the quorum, plus the log named in the violation or else the longest logs. */
function mainSubjects() {
  const broken = trace.violations.length && partitionIn(trace.violations[0].text);
  if (broken) return new Set([broken, "quorum"]);
  const logs = model.subjects.filter((subject) => subject !== "quorum" && !subject.startsWith("__") && model.lastEnd(subject) > 0);
  return new Set(["quorum", ...logs.sort((a, b) => model.lastEnd(b) - model.lastEnd(a)).slice(0, window.innerWidth > 900 ? MAIN_LOGS : 1)]);
}

function tip(text, x, y) {
  const box = element("tip");
  box.hidden = !text;
  if (!text) return;
  box.textContent = text;
  box.style.left = `${Math.min(x + 14, window.innerWidth - box.offsetWidth - 8)}px`;
  box.style.top = `${Math.min(y + 14, window.innerHeight - box.offsetHeight - 8)}px`;
}

function textOf(mark) {
  if (mark.event) return `${mark.event.who}  ${mark.event.where}\n${mark.event.shown}\n${t("tip.at", { at: seconds(mark.event.at, 6) })}`;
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
