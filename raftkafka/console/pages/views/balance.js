// The Load balance view: the load of each broker, the planned moves with their reasons, and the log end offset of each quorum voter.

import { translate } from "../balance_words.js";
import { h, show } from "../dom.js";
import { attempt, chip, command, folded, make, note, tool } from "../parts.js";
import { follow, get, live, post, session } from "../server.js";
import { number, t } from "../texts.js";

const POLL_INTERVAL_MS = 2000;

export function open(root) {
  let sections = null;
  let failure = "";
  let timer = 0;
  const draw = () => show(root, h("div", { class: "cards" }, quorum(), load(sections, failure, move)));
  const poll = async () => {
    try {
      sections = await get("api/balance");
      failure = "";
    } catch (error) {
      failure = error.message;
    }
    if (timer === null) return;
    draw();
    timer = setTimeout(poll, POLL_INTERVAL_MS);
  };
  const move = () => attempt(async () => note(translate((await post("api/balance"))[1].sentence)));
  const end = follow(["nodes"], draw);
  poll();
  return () => {
    clearTimeout(timer);
    timer = null;
    end();
  };
}

function quorum() {
  const now = live.nodes?.quorum;
  if (!now) return null;
  const ends = Object.entries(now.ends).map(([id, end]) => [Number(id), end]);
  return h(
    "section",
    { class: "card" },
    h("h2", null, t("balance.quorum")),
    h("p", null, now.leader < 0 ? t("story.quorum.none") : t("balance.leads", { node: now.leader, epoch: now.epoch, offset: now.highWatermark })),
    h("div", { class: "bar" }, ends.map(([id, end]) => h("span", { key: id }, chip(id, id === now.leader ? "lead" : "insync"), ` ${end < 0 ? "–" : t("balance.has", { offset: number(end) })}  `))),
    h("p", null, command(tool("kafka-metadata-quorum", "describe", "--status"))),
  );
}

function load(sections, failure, move) {
  return h(
    "section",
    { class: "card" },
    h("div", { class: "bar" }, h("h2", null, t("balance.load")), h("span", { class: "spacer" }), !session.readOnly && h("button", { onclick: move }, t("balance.move"))),
    failure && h("p", { class: "failure" }, failure),
    !sections && !failure && h("p", { class: "empty" }, t("health.asking")),
    (sections || []).map((section, index) => h("div", { key: index }, h("p", null, translate(section.sentence)), section.rows.length > 0 && table(section))),
    session.clusterId && h("p", null, command(make("balance"))),
  );
}

function table({ headings, rows }) {
  return h(
    "div",
    { class: "wide" },
    h(
      "table",
      headings.at(-1).isNumber ? null : folded(headings.length),
      h("thead", null, h("tr", null, headings.map((each) => h("th", { class: each.isNumber ? "number" : null }, translate(each.text))))),
      h("tbody", null, rows.map((row) => h("tr", null, row.map((cell, index) => h("td", { class: headings[index].isNumber ? "number" : null }, typeof cell === "string" ? translate(cell) : bar(cell)))))),
    ),
  );
}

/** Draws a broker's load as a bar, with a mark at the mean load. */
function bar({ filled, mean, heat }) {
  const level = heat > 1.3 ? "bad" : heat > 1.1 ? "warn" : "good";
  return h("svg", { viewBox: "0 0 120 10", width: 120, height: 10, class: level, "aria-hidden": "true" }, h("rect", { x: 0, y: 2, width: 120 * Math.min(1, filled), height: 6, fill: "currentColor" }), h("rect", { x: 120 * mean - 1, y: 0, width: 2, height: 10, fill: "currentColor", opacity: 0.5 }));
}
