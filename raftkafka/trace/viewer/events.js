"use strict";
// The list of events around the cursor.

const LIST_LINES = 80;

/** Returns whether an event helps to explain the picture of a log. */
function isAbout({ what, where, text }, subject) {
  if (["fault", "machine", "VIOLATION"].includes(what)) return true;
  if (subject === QUORUM) return (where === QUORUM && what !== "hw") || text.startsWith("pre vote");
  if (model.isSampled && (what === "leader" || what === "isr") && !where.startsWith("__")) return true;
  if (what === "failed") return text.includes(`${subject} `);
  return where === subject ? what !== "hw" : what === "broker" && /^(controller (FENCES|unfences)|is the active)/.test(text);
}

/** Formats a time. A trace of a real cluster has the time of day, because it includes events from before its start. */
function clockText(us, digits) {
  if (trace.origin_us === undefined) return seconds(us, digits);
  const date = new Date((trace.origin_us + us) / 1000);
  return `${date.toTimeString().slice(0, 8)}.${String(date.getMilliseconds()).padStart(3, "0")}`;
}

/** Returns the events that contain all search words or, without a search, the events that belong to the view. */
function listed() {
  const subject = shownFocus.view === "timeline" ? null : shownSubject();
  const key = `${state.search} ${subject} ${state.limit} ${Object.values(state.marks)}`;
  if (listed.key !== key || listed.model !== model) {
    listed.key = key;
    listed.model = model;
    const words = state.search.toLowerCase().split(/\s+/).filter(Boolean);
    listed.events = model.events.filter((event) => {
      if (event.at > state.limit) return false;
      if (!words.length) return subject === null ? state.marks[event.what] ?? true : isAbout(event, subject);
      const text = `${event.who} ${event.what} ${event.where} ${event.text} ${event.shown}`.toLowerCase();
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
  const key = `${listed.key} ${next} ${state.cursor === list[next - 1]?.at} ${shown.length} ${shown[0]?.at} ${shown.at(-1)?.at} ${element("events").clientHeight}`;
  if (showEvents.key === key) return; // Keep the elements under the pointer while a live trace grows.
  showEvents.key = key;
  const box = element("events");
  const lines = shown.map((event, index) => eventLine(event, first + index, next));
  box.replaceChildren(...lines);
  const current = lines[Math.max(0, next - 1 - first)];
  if (current) box.scrollTop = current.offsetTop - box.offsetTop - box.clientHeight * 0.4;
}

/** Returns the sentence of an event. The Raft view calls an epoch a term. */
function eventText({ where, text, shown }) {
  const isRaft = shownFocus.view === "raft" && (where === QUORUM || text.startsWith("pre vote"));
  return isRaft ? shown.replaceAll("epoch", "term").replaceAll("에포크", "임기") : shown;
}

function eventLine(event, index, next) {
  const line = document.createElement("li");
  line.className = `${index < next ? "past" : "future"}${event.at === state.cursor ? " now" : ""} ${event.what.toLowerCase()}`;
  const where = event.where && (state.search || event.where !== shownSubject() || shownFocus.view === "timeline") ? `${event.where} ` : "";
  for (const [name, text] of [["span", clockText(event.at, 4)], ["b", event.who], ["span", `${where}${eventText(event)}`]]) {
    const cell = document.createElement(name);
    cell.textContent = text;
    if (name === "b") cell.style.color = nodeTextColour(event.who);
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
  line.addEventListener("click", () => viewer.show({ at: event.at, ...(event.where !== QUORUM && model.replicas.has(event.where) ? { partition: event.where } : {}) }));
  return line;
}

/** Shows the causes of the last listed event at or before the cursor. */
function whyHere() {
  const list = listed();
  const index = lowerBound(list.length, (place) => list[place].at, state.cursor + 1) - 1;
  if (index >= 0) showWhy(list[index]);
}
