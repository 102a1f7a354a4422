// The Load balance view: the load of each broker, the planned moves with their reasons, and the log end offset of each quorum voter.

import { balanceCommand, command, tool } from "../commands.js";
import { h, show } from "../dom.js";
import { action, attempt, card, chip, loading, note, polled, table } from "../parts.js";
import { follow, live, post } from "../server.js";
import { language, number, t } from "../texts.js";

const POLL_INTERVAL_MS = 2000;

export function open(root) {
  const move = () => attempt(async () => note((await post("api/balance", { lang: language }))[1].sentence));
  const draw = () => show(root, h("div", { class: "cards" }, card(t("balance.load"), action(t("balance.move"), move), source.view(load)), quorum()));
  const source = polled("api/balance", { lang: language }, draw, POLL_INTERVAL_MS);
  const end = follow(["nodes"], draw);
  return () => {
    source.end();
    end();
  };
}

function quorum() {
  const now = live.nodes?.quorum;
  if (!now) return card(t("balance.quorum"), null, loading());
  const isUp = (id) => live.nodes.nodes.find((node) => node.id === id)?.state === "up";
  const ends = Object.entries(now.ends).map(([id, end]) => [Number(id), end]);
  return card(
    t("balance.quorum"),
    null,
    h("p", null, now.leader < 0 ? t("story.quorum.none") : t("balance.leads", { node: now.leader, epoch: now.epoch, offset: now.highWatermark })),
    h("div", { class: "legend" }, ends.map(([id, end]) => h("span", { key: id }, chip(id, id === now.leader ? "lead" : isUp(id) ? "insync" : "unknown"), ` ${end < 0 ? "–" : t("balance.has", { offset: number(end) })}`))),
    command(tool("kafka-metadata-quorum", "describe", "--status")),
  );
}

function load(sections) {
  return [sections.map((section, index) => h("div", { key: index }, h("p", null, section.sentence), section.rows.length > 0 && sectionTable(section))), h("p", { class: "hint" }, t("balance.internal")), command(balanceCommand())];
}

function sectionTable({ headings, rows }) {
  const cell = (value) => (typeof value === "string" ? value : bar(value));
  return table(headings.map(({ text, isNumber }, index) => [heading(text), (row) => cell(row[index]), isNumber ? "number" : index === headings.length - 1 ? "full name" : "name"]), rows);
}

/** The terminal's headings are in upper case, and the page's are not. */
function heading(text) {
  return /^[A-Z /]+$/.test(text) && text !== "ISR" ? text[0] + text.slice(1).toLowerCase() : text;
}

/** Draws a broker's load as a bar, with a mark at the mean load. */
function bar({ filled, mean, heat }) {
  const level = heat > 1.3 ? "bad" : heat > 1.1 ? "warn" : "good";
  return h("svg", { viewBox: "0 0 120 10", width: 120, height: 10, class: level, "aria-hidden": "true" }, h("rect", { x: 0, y: 2, width: 120 * Math.min(1, filled), height: 6, fill: "currentColor" }), h("rect", { x: 120 * mean - 1, y: 0, width: 2, height: 10, fill: "currentColor", opacity: 0.5 }));
}
