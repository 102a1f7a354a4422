"use strict";
// Moves the cursor: zooming, stepping and playback.

const SPEEDS = { // `share` of the timeline's visible range per second. In a picture, `slowdown` of time and at least `stepMs` for each change.
  slow: { share: 1 / 40, slowdown: 10, stepMs: 500 },
  normal: { share: 1 / 12, slowdown: 3, stepMs: 130 },
  fast: { share: 1 / 4, slowdown: 1, stepMs: 0 },
};
const ANIMATION_MS = 2000;
const SHORTEST_SPAN_US = 3_000;
const LONGEST_SPAN_US = 800_000;

/** Sets the visible range of the timeline. It may extend past the ends of a finished run, so that any event can be in the centre. */
function showRange(from, to) {
  const span = Math.min(model.end - model.begin, Math.max(50, to - from));
  const margin = trace.live ? 0 : span / 2;
  state.from = Math.max(model.begin - margin, Math.min(model.end + margin - span, (from + to - span) / 2));
  state.to = state.from + span;
  redraw();
}

/** Centres the timeline on a time. By default, the range includes the few listed events before it. */
function centreOn(at, span = null) {
  const list = listed();
  const earlier = list[lowerBound(list.length, (place) => list[place].at, at) - 3]?.at ?? model.begin;
  const half = (span ?? Math.max(SHORTEST_SPAN_US, Math.min(LONGEST_SPAN_US, (at - earlier) * 2.4))) / 2;
  showRange(at - half, at + half);
}

function zoom(factor, around = state.cursor) {
  const share = (around - state.from) / (state.to - state.from);
  const span = Math.min(model.end - model.begin, Math.max(50, (state.to - state.from) * factor));
  showRange(around - share * span, around + (1 - share) * span);
}

/** Returns the latest time that the cursor may reach. */
function lastTime() {
  return Math.min(model.end, state.limit);
}

function goTo(us) {
  state.cursor = Math.max(model.begin, Math.min(lastTime(), us));
  state.following = trace.live === true && us >= model.end;
  if (state.cursor < state.from || state.cursor > state.to) centreOn(state.cursor, state.to - state.from);
  redraw();
}

/** Moves the cursor by `count` events. A negative count moves it backwards. */
function stepEvents(count) {
  const list = listed();
  const behind = lowerBound(list.length, (place) => list[place].at, state.cursor + (count > 0 ? 1 : 0));
  const index = count > 0 ? behind + count - 1 : behind + count;
  if (list.length) goTo(list[Math.max(0, Math.min(list.length - 1, index))].at);
}

/** Returns the sorted times at which the picture changes: a replica changes, a shown message is sent or arrives, or an event is listed. */
function pictureChanges() {
  const [subject, selection] = [shownSubject(), shownMessages()];
  const key = JSON.stringify([subject, selection]);
  if (model.changes?.key !== key) {
    const times = new Set([model.begin, model.end]);
    for (const event of model.events) if (isAbout(event, subject)) times.add(event.at);
    for (const rows of model.replicas.get(subject)?.values() ?? []) for (const [at] of rows) times.add(at);
    for (let index = 0; index < model.messageCount; index++) {
      const message = model.message(index);
      if (isSelected(message, subject, selection)) times.add(message.at).add(Math.max(message.at, message.arrives));
    }
    model.changes = { key, times: Float64Array.from(times).filter((at) => at >= model.begin && at <= model.end).sort() };
  }
  return model.changes.times;
}

/** Returns the position of a time among sorted times, as an index with a fraction. */
function positionIn(times, at) {
  const index = Math.max(0, lowerBound(times.length, (place) => times[place], at) - 1);
  return index + (at - times[index]) / (times[index + 1] - times[index] || 1);
}

function timeAt(times, position) {
  const index = Math.max(0, Math.min(times.length - 2, Math.floor(position)));
  return times[index] + Math.min(1, position - index) * (times[index + 1] - times[index]);
}

/** Moves to the next or the previous change in the picture, or to the next or the previous event in the timeline. */
function stepCursor(direction) {
  play(false);
  if (shownFocus.view === "timeline") {
    stepEvents(direction);
    return;
  }
  const times = pictureChanges();
  const position = positionIn(times, state.cursor);
  goTo(timeAt(times, Math.max(0, direction > 0 ? Math.floor(position) + 1 : Math.ceil(position) - 1)));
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

/** Returns the time that playback reaches after `elapsedMs`. A picture slows down for each change, because messages take microseconds. */
function playedTime(elapsedMs) {
  const { share, slowdown, stepMs } = SPEEDS[element("speed").value];
  if (shownFocus.view === "timeline") return state.cursor + (elapsedMs / 1000) * (state.to - state.from) * share;
  const byClock = state.cursor + (elapsedMs * 1000) / slowdown;
  if (!stepMs || model.isSampled) return byClock;
  const times = pictureChanges();
  return Math.min(byClock, timeAt(times, positionIn(times, state.cursor) + elapsedMs / stepMs));
}

/** Starts or stops playback. `advance` returns the next time of the cursor, and playback stops at `until`. */
function play(playing, { advance = playedTime, until = Infinity } = {}) {
  const run = playing && {};
  state.playing = run;
  element("play").textContent = playing ? "❚❚" : "▶";
  label(element("play"), t(playing ? "stop" : "play"));
  let last = null;
  const frame = (now) => {
    if (state.playing !== run) return;
    if (last !== null) {
      const span = state.to - state.from;
      state.cursor = Math.min(lastTime(), until, advance(now - last));
      if (state.cursor > state.from + span * 0.7) showRange(state.cursor - span * 0.7, state.cursor + span * 0.3);
      if (state.cursor >= Math.min(lastTime(), until)) {
        play(false);
        goTo(state.cursor);
      }
      redraw();
    }
    last = now;
    requestAnimationFrame(frame);
  };
  if (playing) requestAnimationFrame(frame);
}

/** Plays from the cursor to a later time within `ANIMATION_MS`, and gives each change in between the same time. */
function playTo(at) {
  const times = pictureChanges();
  const [from, to] = [positionIn(times, state.cursor), positionIn(times, at)];
  const durationMs = Math.min(ANIMATION_MS, (to - from) * SPEEDS.slow.stepMs);
  let playedMs = 0;
  const advance = (elapsedMs) => {
    playedMs += elapsedMs;
    return playedMs >= durationMs ? at : timeAt(times, from + ((to - from) * playedMs) / durationMs);
  };
  play(true, { advance, until: at });
}
