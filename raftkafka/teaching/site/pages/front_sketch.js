"use strict";
// Draws the picture of the first screen: a record travels from a producer through three brokers to a consumer.
// It is an illustration and not a simulated run, because it must appear before Python has loaded.

const SKETCH_PHASES = ["produce", "replicate", "consume"];
const SKETCH_CELLS = 4;
const SKETCH_CELL_WIDTH = 27;
const sketch = { phase: 0, offset: 2 }; // `offset` belongs to the record that is on its way.

function sketchRecord(offset, attributes) {
  return tag("g", attributes, tag("rect", { x: -12, y: -12, width: 24, height: 24, rx: 5 }), tag("text", {}, offset));
}

function sketchClient(name, x) {
  return tag("g", { class: "sketch-client", transform: `translate(${x} 50)` }, tag("circle", { r: 41 }), tag("text", {}, name));
}

/** Describes a broker with the last records of its log, which ends before the offset `end`. */
function sketchBroker(number, [x, y], end) {
  const isLeader = number === 1;
  const first = Math.max(0, sketch.offset + 1 - SKETCH_CELLS);
  const cells = Array.from({ length: SKETCH_CELLS }, (_, index) => {
    const [offset, transform] = [first + index, `translate(${(index - (SKETCH_CELLS - 1) / 2) * SKETCH_CELL_WIDTH} 23)`];
    return offset < end ? sketchRecord(offset, { class: classes("sketch-record", offset === sketch.offset && "new"), transform })
      : sketchRecord("", { class: "sketch-slot", transform });
  });
  return tag("g", { class: classes("sketch-broker", isLeader && "leads"), transform: `translate(${x} ${y})` },
    tag("rect", { x: -62, y: -45, width: 124, height: 90, rx: 16 }),
    tag("text", { y: -26 }, `${t("card.broker")} ${number}`),
    tag("text", { class: "role", y: -7 }, t(isLeader ? "row.current" : "row.follower")), cells);
}

function sketchArrow([[x1, y1], [x2, y2]], isActive) {
  const degrees = (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI;
  return tag("g", { class: classes("sketch-arrow", isActive && "active") },
    tag("line", { x1, y1, x2, y2 }), tag("path", { d: "M2 0l-9 -5v10z", transform: `translate(${x2} ${y2}) rotate(${degrees})` }));
}

function drawSketch() {
  const phase = SKETCH_PHASES[sketch.phase];
  const routes = {
    produce: [[[88, 50], [132, 50]]],
    replicate: [[[174, 99], [138, 145]], [[226, 99], [262, 145]]],
    consume: [[[266, 50], [310, 50]]],
  };
  const [leaderEnd, followerEnd] = [sketch.offset + Number(phase !== "produce"), sketch.offset + Number(phase === "consume")];
  const travelling = routes[phase].map(([[x1, y1], [x2, y2]]) => sketchRecord(sketch.offset, {
    class: "sketch-record new travelling", style: `--from: ${x1}px, ${y1}px; --to: ${x2}px, ${y2}px`,
  }));
  const picture = element("sketch").querySelector("svg");
  picture.replaceChildren(); // Only a new element starts its animation again.
  patchChildren(picture, [
    Object.entries(routes).map(([name, each]) => each.map((route) => sketchArrow(route, name === phase))),
    sketchClient(t("card.producer"), 43), sketchClient(t("card.consumer"), 357),
    sketchBroker(1, [200, 50], leaderEnd), sketchBroker(2, [110, 196], followerEnd), sketchBroker(3, [290, 196], followerEnd), travelling,
  ]);
  element("sketch-text").textContent = t(`front.${phase}`);
}

/** Starts the picture. The end of a CSS animation begins the next phase, so nothing runs while the picture is hidden or paused. */
function startSketch() {
  element("sketch").addEventListener("animationend", () => {
    sketch.phase = (sketch.phase + 1) % SKETCH_PHASES.length;
    if (sketch.phase === 0) sketch.offset++;
    drawSketch();
  });
  element("sketch-pause").addEventListener("click", ({ currentTarget }) => {
    currentTarget.setAttribute("aria-pressed", element("sketch").classList.toggle("paused"));
  });
  drawSketch();
}
