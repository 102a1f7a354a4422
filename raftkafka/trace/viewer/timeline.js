"use strict";
// The timeline, a space-time diagram. It draws only the visible range, and skips items that would overlap in one pixel column.

let GUTTER = 118; // The width of the column of row labels. It is smaller on a narrow screen.
const NARROW = 620;
const AXIS = 24;
const STRIP = 17; // The height of a leadership band.
const NODE_ROW = 74;
const CLIENT_ROW = 24;
const FONT = "system-ui, Noto Sans, Noto Sans CJK KR, DejaVu Sans, sans-serif";
const MARKS = { // The colour name and shape of the marker for each event category.
  fault: ["red", "triangle"], machine: ["red", "square"], election: ["gold", "diamond"], leader: ["ink", "disc"], isr: ["purple", "square"],
  log: ["purple", "cross"], broker: ["teal", "triangle"], failed: ["red", "tick"], client: ["green", "tick"], hw: ["green", "tick"],
  topic: ["teal", "square"], group: ["soft", "tick"], node: ["soft", "tick"],
};

/** Draws the shape of an event marker. */
function drawShape(context, shape, x, y, size) {
  context.beginPath();
  if (shape === "tick") context.rect(x - 1, y - size, 2, 2 * size);
  else if (shape === "disc") context.arc(x, y, size, 0, 7);
  else if (shape === "square") context.rect(x - size + 1, y - size + 1, 2 * size - 2, 2 * size - 2);
  else if (shape === "cross") context.rect(x - size, y - 1.5, 2 * size, 3);
  else {
    context.moveTo(x, y - size - 1);
    context.lineTo(x + size, shape === "diamond" ? y : y + size);
    if (shape === "diamond") context.lineTo(x, y + size + 1);
    context.lineTo(x - size, shape === "diamond" ? y : y + size);
  }
  context.fill();
}

/** Sizes a canvas in device pixels. Returns a context that draws in CSS pixels. */
function fit(canvas, width, height) {
  const ratio = window.devicePixelRatio || 1;
  if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
    canvas.width = Math.round(width * ratio);
    canvas.height = Math.round(height * ratio);
    canvas.style.height = `${height}px`;
  }
  const context = canvas.getContext("2d");
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  return context;
}

class Timeline {
  constructor(canvas, state) {
    this.canvas = canvas;
    this.state = state; // { from, to, cursor, kinds: {kind: shown}, idle, marks: {what: shown}, shown: {subject: shown}, hovered }
    this.drawn = []; // The drawn items, for hit testing: {x, y, x2, y2, index} or {x, y, event}.
  }

  layOut() {
    let y = AXIS;
    this.stripY = new Map();
    for (const subject of model.subjects) {
      if (!this.state.shown[subject]) continue;
      this.stripY.set(subject, y);
      y += STRIP;
    }
    y += 8;
    this.rowY = new Map();
    for (const node of model.nodes) {
      this.rowY.set(node, y + NODE_ROW / 2);
      y += NODE_ROW;
    }
    y += 6;
    for (const client of model.clients) {
      this.rowY.set(client, y + CLIENT_ROW / 2);
      y += CLIENT_ROW;
    }
    this.height = y + 10;
  }

  x(us) {
    return GUTTER + ((us - this.state.from) / (this.state.to - this.state.from)) * (this.width - GUTTER);
  }

  us(x) {
    return this.state.from + ((x - GUTTER) / (this.width - GUTTER)) * (this.state.to - this.state.from);
  }

  draw() {
    this.layOut();
    this.width = this.canvas.clientWidth || 900;
    GUTTER = this.width < NARROW ? 70 : 118;
    const context = fit(this.canvas, this.width, this.height);
    this.context = context;
    this.drawn = [];
    context.clearRect(0, 0, this.width, this.height);
    context.font = `11px ${FONT}`;
    context.textBaseline = "middle";
    context.save();
    context.beginPath();
    context.rect(GUTTER, 0, Math.min(this.width, this.x(this.state.limit) + 8) - GUTTER, this.height);
    context.clip();
    this.drawFaults();
    this.drawRows();
    this.drawStrips();
    this.drawMessages();
    this.drawEvents();
    this.drawViolations();
    this.drawCursor();
    context.restore();
    this.drawAxis();
    this.drawNames();
  }

  drawAxis() {
    const { context } = this;
    const span = this.state.to - this.state.from;
    const rough = span / ((this.width - GUTTER) / 110);
    const power = 10 ** Math.floor(Math.log10(rough));
    const step = Math.max(1, [1, 2, 5, 10].find((factor) => factor * power >= rough) * power);
    const digits = Math.max(0, Math.min(6, 6 - Math.floor(Math.log10(step) + 1e-9)));
    context.fillStyle = colours.soft;
    context.textAlign = "center";
    for (let at = Math.ceil(this.state.from / step) * step; at <= this.state.to; at += step) {
      const x = this.x(at);
      if (at < 0 || x < GUTTER + 18 || x > this.width - 24) continue;
      context.fillText(`${seconds(at, digits)} s`, x, AXIS / 2);
      context.fillRect(x, AXIS - 4, 1, 4);
    }
  }

  drawNames() {
    const { context } = this;
    context.textAlign = "right";
    for (const [subject, y] of this.stripY) {
      context.fillStyle = colours.soft;
      context.fillText(subject.replace("__consumer_offsets", "offsets"), GUTTER - 8, y + STRIP / 2, GUTTER - 12);
    }
    for (const [name, y] of this.rowY) {
      const isNode = model.nodeIndex.has(name);
      const outage = model.outageAt(name, this.state.cursor);
      const room = GUTTER - 12;
      context.font = isNode ? `bold 14px ${FONT}` : `11px ${FONT}`;
      context.fillStyle = isNode ? (outage ? colours.soft : nodeColour(name)) : colours.soft;
      const does = isNode ? "" : t(`does.${model.roleOf(name)}`);
      const whole = `${name} ${does}`;
      const client = GUTTER < 100 ? does : context.measureText(whole).width <= room ? whole : shortened(name, 18); // its arrows show its role
      context.fillText(isNode ? name : client, GUTTER - 8, y, room);
      if (isNode) {
        context.font = `10px ${FONT}`;
        context.fillStyle = outage ? colours.red : colours.soft;
        const lines = outage ? [t(`state.${outage[2]}`)] : this.roles(name);
        lines.forEach((line, index) => context.fillText(line, GUTTER - 8, y + 15 + 12 * index, room));
      }
    }
    context.font = `11px ${FONT}`;
  }

  /** Returns the roles of a node, for the selected partition and for the cluster. */
  roles(node) {
    const [leads, controls] = [shownPartition(), QUORUM].map((subject) => leadership(subject, node, this.state.cursor));
    return [leads && t(`leader.${leads}`), controls && t(`controller.${controls}`)].filter(Boolean);
  }

  drawFaults() {
    const { context } = this;
    const labels = new Map(); // host -> the right edge of the last label in each row of labels
    for (const [from, to, machines, named, , label] of trace.faults) {
      const kind = label ?? faultName(named);
      const x = this.x(from);
      const width = Math.max(2, this.x(to) - x);
      if (x > this.width || x + width < GUTTER) continue;
      context.fillStyle = withAlpha(colours.red, 0.05);
      context.fillRect(x, AXIS, width, this.height);
      for (const machine of machines) {
        const y = this.rowY.get(machine);
        if (y === undefined) continue;
        context.fillStyle = withAlpha(colours.red, 0.13);
        context.fillRect(x, y - NODE_ROW / 2 + 2, width, NODE_ROW - 4);
        const left = Math.max(x, GUTTER) + 4;
        const wide = context.measureText(kind).width;
        if (x + width - left < wide) continue;
        if (!labels.has(machine)) labels.set(machine, []);
        const rows = labels.get(machine);
        const row = rows.findIndex((until) => until < left);
        rows[row < 0 ? rows.length : row] = left + wide + 6;
        context.fillStyle = colours.ink; // Red would lack contrast on the red band.
        context.textAlign = "left";
        context.fillText(kind, left, y - NODE_ROW / 2 + 10 + 11 * (row < 0 ? rows.length - 1 : row));
      }
    }
  }

  drawRows() {
    const { context } = this;
    for (const [name, y] of this.rowY) {
      const isNode = model.nodeIndex.has(name);
      context.fillStyle = isNode ? nodeColour(name) : colours.line;
      context.globalAlpha = isNode ? 0.65 : 1;
      context.fillRect(GUTTER, y - (isNode ? 1 : 0.5), this.width, isNode ? 2 : 1);
      context.globalAlpha = 1;
      for (const [from, to, state] of (isNode && model.outagesOf.get(name)) || []) {
        const x = Math.max(GUTTER, this.x(from));
        const right = Math.min(this.width, this.x(to));
        if (right <= x) continue;
        context.fillStyle = state === "paused" ? colours.line : colours.panel;
        context.fillRect(x, y - 5, Math.max(1, right - x), 10);
        if (state !== "paused") this.hatch(x, y - 5, right - x, 10);
        context.strokeStyle = colours.soft;
        context.strokeRect(x + 0.5, y - 4.5, Math.max(1, right - x - 1), 9);
      }
    }
  }

  hatch(x, y, width, height) {
    const { context } = this;
    context.save();
    context.beginPath();
    context.rect(x, y, width, height);
    context.clip();
    context.strokeStyle = colours.red;
    context.globalAlpha = 0.5;
    context.beginPath();
    for (let at = x - height; at < x + width; at += 6) {
      context.moveTo(at, y + height);
      context.lineTo(at + height, y);
    }
    context.stroke();
    context.restore();
  }

  drawStrips() {
    const { context } = this;
    for (const [subject, y] of this.stripY) {
      context.fillStyle = colours.shade;
      context.fillRect(GUTTER, y + 2, this.width, STRIP - 4);
      for (const each of model.leadershipsOf.get(subject)) {
        const left = Math.max(GUTTER, this.x(each.from));
        const fresh = Math.min(this.width, this.x(Math.min(each.to, each.staleFrom)));
        const right = Math.min(this.width, this.x(each.to));
        if (right < GUTTER || left > this.width) continue;
        context.fillStyle = nodeColour(each.who);
        if (fresh > left) context.fillRect(left, y + 2, Math.max(1, fresh - left), STRIP - 4);
        context.globalAlpha = 0.5;
        if (right > fresh) context.fillRect(Math.max(left, fresh), y + STRIP - 5, right - Math.max(left, fresh), 3);
        context.globalAlpha = 1;
        context.fillStyle = colours.on;
        context.textAlign = "left";
        if (fresh - left > 44) context.fillText(`${each.who}  ${t("epoch", each)}`, left + 5, y + STRIP / 2, fresh - left - 8);
        this.drawn.push({ x: left, y: y + 2, width: right - left, height: STRIP - 4, leadership: each, subject });
      }
    }
  }

  drawMessages() {
    const { context, state } = this;
    const seen = new Set();
    const perPixel = (state.to - state.from) / (this.width - GUTTER);
    const paths = new Map();
    model.eachMessage(state.from, state.to, (index) => {
      const row = trace.messages[index];
      const kind = trace.kinds[row[4]];
      if (!state.kinds[kind] || (row[5] & 2 && !state.idle)) return;
      const y = this.rowY.get(trace.lanes[row[2]]);
      const y2 = this.rowY.get(trace.lanes[row[3]]);
      if (y === undefined || y2 === undefined) return;
      const lost = row[1] < 0;
      const x = this.x(row[0]);
      const x2 = lost ? x + 12 : this.x(row[1]);
      const key = `${Math.round(x)} ${row[2]} ${row[3]} ${row[4]} ${Math.round(x2)}`;
      if (perPixel > 20 && seen.has(key)) return;
      seen.add(key);
      const style = `${kind} ${lost ? "lost" : row[5] & 1 ? "response" : "request"}`;
      if (!paths.has(style)) paths.set(style, []);
      const mark = lost ? { x, y, x2, y2: y + (y2 - y) * 0.35, index } : { x, y, x2, y2, index };
      paths.get(style).push(mark);
      this.drawn.push(mark);
    });
    const crowded = this.drawn.length > 2500;
    for (const [style, marks] of paths) {
      const [kind, shape] = style.split(" ");
      context.strokeStyle = context.fillStyle = kindColour(kind);
      context.lineWidth = crowded ? 0.7 : shape === "response" ? 1 : 1.4;
      context.globalAlpha = crowded ? 0.55 : 0.9;
      context.setLineDash(shape === "lost" ? [3, 3] : shape === "response" ? [6, 2] : []);
      context.beginPath();
      for (const { x, y, x2, y2 } of marks) {
        context.moveTo(x, y);
        context.lineTo(x2, y2);
      }
      context.stroke();
      context.setLineDash([]);
      if (!crowded) for (const mark of marks) this.arrowHead(mark, shape === "lost");
    }
    context.globalAlpha = 1;
    context.lineWidth = 1;
    this.labelMessages([...paths].flatMap(([style, marks]) => marks.map((mark) => [style.split(" ")[0], mark])));
    if (state.hovered && state.hovered.index !== undefined) this.highlight(state.hovered);
  }

  /** Draws the message labels next to the arrows where there is room. */
  labelMessages(marks) {
    const { context } = this;
    if (marks.length > 45) return;
    const taken = [];
    context.font = `10px ${FONT}`;
    context.textAlign = "left";
    for (const [kind, { x, y, x2, y2, index }] of marks) {
      const text = shortened(messageText(model.message(index)), 34);
      const width = context.measureText(text).width;
      const at = [Math.min(this.width - width - 2, x + (x2 - x) * 0.3 + 5), y + (y2 - y) * 0.3];
      if (taken.some(([left, top, right]) => at[0] < right && at[0] + width > left && Math.abs(at[1] - top) < 11)) continue;
      taken.push([at[0], at[1], at[0] + width]);
      context.fillStyle = withAlpha(colours.panel, 0.95);
      context.fillRect(at[0] - 2, at[1] - 6, width + 4, 12);
      context.fillStyle = kindColour(kind);
      context.fillText(text, at[0], at[1]);
    }
    context.font = `11px ${FONT}`;
  }

  arrowHead({ x, y, x2, y2 }, lost) {
    const { context } = this;
    if (lost) {
      context.fillRect(x2 - 4, y2 - 0.75, 8, 1.5);
      context.fillRect(x2 - 0.75, y2 - 4, 1.5, 8);
      return;
    }
    const angle = Math.atan2(y2 - y, x2 - x);
    context.beginPath();
    context.moveTo(x2, y2);
    context.lineTo(x2 - 8 * Math.cos(angle - 0.35), y2 - 8 * Math.sin(angle - 0.35));
    context.lineTo(x2 - 8 * Math.cos(angle + 0.35), y2 - 8 * Math.sin(angle + 0.35));
    context.fill();
  }

  highlight({ x, y, x2, y2 }) {
    const { context } = this;
    context.strokeStyle = context.fillStyle = colours.ink;
    context.lineWidth = 2.5;
    context.beginPath();
    context.moveTo(x, y);
    context.lineTo(x2, y2);
    context.stroke();
    this.arrowHead({ x, y, x2, y2 }, false);
    context.lineWidth = 1;
  }

  drawEvents() {
    const { state } = this;
    const first = lowerBound(model.events.length, (place) => model.events[place].at, state.from);
    const seen = new Set();
    for (let index = first; index < model.events.length && model.events[index].at <= state.to; index++) {
      const event = model.events[index];
      const y = this.rowY.get(event.who);
      if (y === undefined || !MARKS[event.what] || !state.marks[event.what]) continue;
      const x = this.x(event.at);
      const key = `${Math.round(x)} ${event.who} ${event.what}`;
      if (seen.has(key)) continue;
      seen.add(key);
      this.mark(event, x, y);
    }
  }

  mark(event, x, y) {
    const { context } = this;
    const [colour, shape] = MARKS[event.what];
    const leads = event.text.startsWith("LEADS");
    context.fillStyle = leads ? nodeColour(event.who) : colours[colour];
    drawShape(context, shape, x, y, leads ? 7 : shape === "tick" ? 4 : 5);
    if (shape !== "tick") {
      context.strokeStyle = colours.panel;
      context.stroke();
    }
    this.drawn.push({ x, y, event });
  }

  drawViolations() {
    const { context } = this;
    const moment = trace.moment && trace.violations.length ? [{ at: trace.moment.at, event: model.violations[0] }] : [];
    for (const { at, event } of [...model.violations.map((each) => ({ at: each.at, event: each })), ...moment]) {
      const x = this.x(at);
      context.fillStyle = colours.red;
      context.fillRect(x - 1, AXIS, 2, this.height);
      this.drawn.push({ x, y: AXIS + 6, event });
      context.beginPath();
      context.arc(x, AXIS + 6, 6, 0, 7);
      context.fill();
    }
  }

  drawCursor() {
    const { context } = this;
    const x = this.x(this.state.cursor);
    context.fillStyle = colours.gold;
    context.fillRect(x - 0.75, 0, 1.5, this.height);
  }

  /** Returns the node whose label is under the pointer. */
  nodeAt(x, y) {
    if (x > GUTTER) return null;
    return model.nodes.find((name) => Math.abs(this.rowY.get(name) - y) < NODE_ROW / 2) || null;
  }

  /** Returns the drawn item that is nearest to the pointer, or null. */
  at(x, y) {
    let best = null;
    let bestDistance = 7;
    for (const mark of this.drawn) {
      let distance;
      if (mark.leadership) distance = x >= mark.x && x <= mark.x + mark.width && y >= mark.y && y <= mark.y + mark.height ? 6 : 99;
      else if (mark.event) distance = Math.hypot(x - mark.x, y - mark.y) - 3;
      else distance = segmentDistance(x, y, mark);
      if (distance < bestDistance) {
        best = mark;
        bestDistance = distance;
      }
    }
    return best;
  }
}

/** Adds an alpha value to a `#rrggbb` colour. */
function withAlpha(colour, alpha) {
  return `${colour}${Math.round(alpha * 255).toString(16).padStart(2, "0")}`;
}

function segmentDistance(px, py, { x, y, x2, y2 }) {
  if (py < Math.min(y, y2) - 7 || py > Math.max(y, y2) + 7) return 99;
  const dx = x2 - x;
  const dy = y2 - y;
  const share = Math.max(0, Math.min(1, ((px - x) * dx + (py - y) * dy) / (dx * dx + dy * dy || 1)));
  return Math.hypot(px - x - share * dx, py - y - share * dy);
}

function shortened(text, length) {
  return text.length <= length ? text : `${text.slice(0, length - 1)}…`;
}
