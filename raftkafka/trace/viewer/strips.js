"use strict";
// Draws the replicas of the selected logs at the cursor. Each record is a box, coloured by its leader epoch.

const SHOWN_RECORDS = 48;
const ROW = 22;
const HEAD = 22;
const LEFT = 92;
const RIGHT = 84;

class Strips {
  constructor(canvas, state) {
    this.canvas = canvas;
    this.state = state; // { cursor, shown: {subject: shown} }
    this.drawn = [];
  }

  draw() {
    const subjects = model.subjects.filter((subject) => this.state.shown[subject]);
    const rows = subjects.map((subject) => [...model.replicas.get(subject).keys()].sort());
    const height = 6 + rows.reduce((sum, names) => sum + HEAD + names.length * ROW + 8, 0);
    this.width = this.canvas.clientWidth || 420;
    const context = fit(this.canvas, this.width, height);
    this.context = context;
    this.drawn = [];
    context.clearRect(0, 0, this.width, height);
    context.textBaseline = "middle";
    let y = 4;
    subjects.forEach((subject, index) => {
      this.drawLog(subject, rows[index], y);
      y += HEAD + rows[index].length * ROW + 8;
    });
  }

  drawLog(subject, names, y) {
    const { context } = this;
    const at = this.state.cursor;
    const leader = model.leaderAt(subject, at);
    const leading = leader ? model.stateAt(subject, leader.who, at) : null;
    context.textAlign = "left";
    context.font = `bold 12px ${FONT}`;
    context.fillStyle = colours.ink;
    context.fillText(subject, 12, y + HEAD / 2);
    const left = 12 + Math.max(80, context.measureText(subject).width + 10);
    context.font = `11px ${FONT}`;
    context.fillStyle = colours.soft;
    const isr = leading && leading.isr.length ? `   ${t("logs.isr", { isr: leading.isr.join(",") })}` : "";
    const proposed = leading && leading.proposed.length ? ` → ${leading.proposed.join(",")}?` : "";
    context.fillText(leader ? `${t("logs.leads", leader)}${isr}${proposed}` : t("logs.none"), left, y + HEAD / 2, this.width - left - 6);

    const states = names.map((name) => model.stateAt(subject, name, at));
    const end = Math.max(1, ...states.map((state) => (state ? state.end : 0)));
    const from = Math.max(0, end - SHOWN_RECORDS);
    names.forEach((name, index) => this.drawReplica(subject, name, states[index], leading, from, y + HEAD + index * ROW));
  }

  drawReplica(subject, name, state, leading, from, y) {
    const { context } = this;
    const outage = model.outageAt(name, this.state.cursor);
    const cell = (this.width - LEFT - RIGHT) / SHOWN_RECORDS;
    const number = Number(name.slice(1));
    const inSync = leading && leading.isr.length ? leading.isr.includes(number) : true;
    context.globalAlpha = outage ? 0.45 : 1;
    context.font = `bold 12px ${FONT}`;
    context.textAlign = "left";
    context.fillStyle = nodeColour(name);
    context.fillText(name, 12, y + ROW / 2);
    context.font = `10px ${FONT}`;
    context.fillStyle = colours.soft;
    const role = outage ? t(`state.${outage[2]}`) : state ? localize(state.role) : "";
    context.fillText(role + (inSync ? "" : " ✗"), 34, y + ROW / 2, LEFT - 38);
    context.fillStyle = colours.shade;
    context.fillRect(LEFT, y + 3, cell * SHOWN_RECORDS, ROW - 6);
    if (state) {
      for (let offset = Math.max(from, state.start); offset < state.end; offset++) {
        context.fillStyle = epochColour(epochOf(state, offset), offset < state.highWatermark);
        context.fillRect(LEFT + (offset - from) * cell, y + 3, Math.max(1, cell - 1), ROW - 6);
      }
      const difference = this.drawDifferences(state, leading, from, cell, y);
      const mark = LEFT + (state.highWatermark - from) * cell;
      if (state.highWatermark >= from) {
        context.fillStyle = colours.ink;
        context.fillRect(mark - 1, y, 2, ROW);
      }
      context.textAlign = "right";
      context.font = "10px ui-monospace, DejaVu Sans Mono, monospace";
      context.fillStyle = difference ? colours.red : colours.ink;
      context.fillText(difference || `${state.highWatermark}/${state.end}`, this.width - 6, y + ROW / 2, RIGHT - 10);
    }
    context.globalAlpha = 1;
    this.drawn.push({ x: 0, y, width: this.width, height: ROW, subject, name, state, from, cell });
  }

  /** Outlines the records that are missing or differ from the leader's. Returns a label for the lag or the divergence. */
  drawDifferences(state, leading, from, cell, y) {
    if (!leading || state === leading) return "";
    const { context } = this;
    let differs = 0;
    context.strokeStyle = colours.red;
    context.lineWidth = 1.5;
    for (let offset = from; offset < Math.max(state.end, leading.end); offset++) {
      if (offset < state.start || offset < leading.start) continue;
      const lacks = offset >= state.end;
      if (!lacks && offset < leading.end && epochOf(state, offset) === epochOf(leading, offset)) continue;
      if (!lacks) differs += 1;
      context.setLineDash(lacks ? [2, 2] : []);
      context.strokeRect(LEFT + (offset - from) * cell + 0.5, y + 3.5, Math.max(1, cell - 2), ROW - 7);
    }
    context.setLineDash([]);
    context.lineWidth = 1;
    if (differs) return t("logs.differs");
    return state.end < leading.end ? t("logs.behind", { count: leading.end - state.end }) : "";
  }

  /** Returns the tooltip for the replica under the pointer. */
  textAt(x, y) {
    const row = this.drawn.find((each) => y >= each.y && y < each.y + each.height);
    if (!row || !row.state) return null;
    const { state } = row;
    const lines = [`${row.name}, ${row.subject}: ${localize(state.role)}, ${t("epoch", state)}`];
    lines.push(t("tip.log", { start: state.start, end: state.end, hw: state.highWatermark }));
    if (state.isr.length) lines.push(`${t("logs.isr", { isr: state.isr.join(",") })}${state.proposed.length ? ` → ${state.proposed.join(",")}?` : ""}`);
    const offset = Math.floor((x - LEFT) / row.cell) + row.from;
    if (x >= LEFT && offset >= state.start && offset < state.end) {
      const known = t(offset < state.highWatermark ? "tip.committed" : "tip.uncommitted");
      lines.push(t("tip.offset", { offset, epoch: epochOf(state, offset), state: known }));
    }
    return lines.join("\n");
  }
}

function epochOf(state, offset) {
  let found = state.epochs.length ? state.epochs[0][0] : state.epoch;
  for (const [epoch, start] of state.epochs) if (start <= offset) found = epoch;
  return found;
}
