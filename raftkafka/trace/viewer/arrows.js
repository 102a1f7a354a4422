"use strict";
// Draws messages as labelled arrows: between clients and brokers above the cards, and between brokers in lanes below them.

const LANE_HEIGHT = 24; // A label can be a button, and WCAG AA requires this distance between small ones.
const LABEL_HEIGHT = 18;

function laneCount() {
  return model.nodes.length <= 2 ? 2 : 4;
}

/** Returns the arrows and their labels. `boxOf` returns the rectangle of a host's card, or null if the host has no card. */
function messageArrows(traffic, boxOf, room) {
  const taken = [];
  const lanes = Array.from({ length: laneCount() }, () => []);
  const newestFirst = [...traffic].sort((a, b) => (a.status === "past") - (b.status === "past") || b.at - a.at);
  const routes = newestFirst.flatMap((message) => {
    const [from, to] = [boxOf(message.from, message), boxOf(message.to, message)];
    if (!from || !to) return [];
    const route = message.isBetweenNodes ? laneRoute(message, from, to, lanes, room) : directRoute(message, from, to, taken, room);
    return route ? [{ message, ...route }] : [];
  });
  routes.sort((a, b) => `${a.message.from} ${a.message.to}`.localeCompare(`${b.message.from} ${b.message.to}`));
  return { lines: routes.map(arrowLine), labels: routes.map(arrowLabel) };
}

/** Returns the longest label of a message that fits, and its estimated width. */
function fittingLabel({ label: { name, detail }, status, isResponse, to }, room) {
  const mark = status === "lost" || status === "blocked" ? `✕ ${t(`message.${status}`)} → ${to}: ` : "";
  const widthOf = (text) => 14 + estimatedWidth(text);
  const cross = mark && "✕ ";
  const choices = [mark + [name, detail].filter(Boolean).join(" · "), isResponse && detail && mark + detail, mark + name, cross + ((isResponse && detail) || name)].filter(Boolean);
  const text = choices.find((each) => widthOf(each) <= room) ?? choices.at(-1);
  return { text, width: widthOf(text) };
}

/** Routes a message down from its sender, along a free lane, and up to its receiver. Returns null if all lanes are taken. */
function laneRoute(message, from, to, lanes, room) {
  const span = Math.abs(model.nodeIndex.get(message.to) - model.nodeIndex.get(message.from));
  const direction = Math.sign(to.x - from.x);
  const usual = hasLanesInBothDirections() ? (span - 1) * 2 + (direction > 0 ? 0 : 1) : span - 1;
  const inset = (from.width / 2) * (0.1 + (0.5 * Math.max(0, lanes.length - 1 - usual)) / lanes.length); // Outer lanes start nearer the centre, so they do not cross inner ones.
  const [x1, x2] = [from.x + from.width / 2 + direction * inset, to.x + to.width / 2 - direction * inset];
  const { text, width } = fittingLabel(message, Math.max(Math.abs(x2 - x1) + 16, Math.min(from.width, 120)));
  const middle = Math.max(width / 2, Math.min(room - width / 2, (x1 + x2) / 2));
  const extent = [Math.min(x1, x2, middle - width / 2), Math.max(x1, x2, middle + width / 2)];
  const isFree = (lane) => lanes[lane].every(([left, right]) => right <= extent[0] || left >= extent[1]);
  const lane = [usual, ...lanes.keys()].find((each) => each < lanes.length && isFree(each));
  if (lane === undefined) return null;
  lanes[lane].push(extent);
  const [top, y] = [from.y + from.height, from.y + from.height + LANE_HEIGHT * (lane + 1) - 2];
  return { points: [[x1, top], [x1, y], [x2, y], [x2, top + 1]], text, at: [middle, y] };
}

/** Routes a message straight between a client and a broker, and puts its label where it covers no other label. */
function directRoute(message, from, to, taken, room) {
  const [client, broker] = from.y < to.y ? [from, to] : [to, from];
  const lean = Math.max(-0.35, Math.min(0.35, (client.x + client.width / 2 - broker.x - broker.width / 2) / room));
  const ends = [[client.x + client.width / 2, client.y + client.height + 1], [broker.x + broker.width * (0.5 + lean), broker.y - 1]];
  const { text, width } = fittingLabel(message, room / 2);
  const places = [0.5, 0.25, 0.72].map((share) => pointAlong(ends, share)).map(([x, y]) => [Math.max(width / 2, Math.min(room - width / 2, x)), y]);
  const at = places.find(([x, y]) => taken.every((other) => Math.abs(other.at[0] - x) > (other.width + width) / 2 || Math.abs(other.at[1] - y) > LABEL_HEIGHT));
  if (at) taken.push({ at, width });
  return { points: from === client ? ends : ends.reverse(), text, at };
}

function pointAlong(points, share) {
  const lengths = points.slice(1).map(([x, y], index) => Math.hypot(x - points[index][0], y - points[index][1]));
  let left = share * lengths.reduce((sum, length) => sum + length, 0);
  let index = 0;
  while (index < lengths.length - 1 && left > lengths[index]) left -= lengths[index++];
  return points[index].map((start, axis) => start + ((points[index + 1][axis] - start) * left) / lengths[index]);
}

function arrowLine({ message, points: whole, at }) {
  const arrives = message.status !== "lost" && message.status !== "blocked";
  const points = arrives ? whole : [...whole.slice(0, whole.length / 2), at ?? pointAlong(whole, 0.5)];
  const [[x0, y0], [x, y]] = points.slice(-2);
  const [dotX, dotY] = pointAlong(points, message.share);
  return tag("g", { class: classes("arrow", message.kind, message.status, message.label.isError && "error") },
    tag("polyline", { points: points.join(" ") }),
    arrives && tag("path", { d: "M0 0l-9 -4.5v9z", transform: `translate(${x} ${y}) rotate(${(Math.atan2(y - y0, x - x0) * 180) / Math.PI})` }),
    message.status === "flying" && tag("circle", { cx: dotX, cy: dotY, r: 5.5 }));
}

function arrowLabel({ message, text, at }) {
  const open = viewer.onMessage && message.kind === "raft" && message.status !== "lost" ? (event) => viewer.onMessage(message, event.clientX, event.clientY) : null;
  return at && tag(open ? "button" : "span", {
    class: classes("message", message.kind, message.status, message.label.isError && "error"), style: `left: ${at[0]}px; top: ${at[1]}px`,
    title: `${message.from} → ${message.to}: ${messageText(message)}`, onclick: open,
  }, text);
}
