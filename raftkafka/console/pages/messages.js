// The Messages tab: browses, searches, tails and downloads the records of a topic.

import { command, tool } from "./commands.js";
import { optionsOf, wholeNumber } from "./dialogs.js";
import { h } from "./dom.js";
import { partitionsOf } from "./health.js";
import { action, attempt, empty, failureText, loading } from "./parts.js";
import { produce, resend } from "./produce_dialogs.js";
import { formatOptions, keyOf, recordTable } from "./record_view.js";
import { get, urlOf } from "./server.js";
import { listed, t } from "./texts.js";

const STARTS = ["newest", "oldest", "offset", "time", "live"];
const ISOLATION_LEVELS = ["read_uncommitted", "read_committed"];
const MAX_LIVE_RECORDS = 500;
const LIVE_MS = 400;

/** Formats offsets by partition for a request: `0:120,1:98`. */
function places(offsets) {
  return Object.entries(offsets).map(([partition, offset]) => `${partition}:${offset}`).join(",");
}

/** Returns the formats that the user chose last for a topic, if the console still offers them. */
function keptFormats(topic) {
  const kept = JSON.parse(localStorage.getItem(`formats ${topic}`));
  const offered = (name) => (formatOptions().some(([each]) => each === name) ? name : "text");
  return { key: offered(kept?.key), value: offered(kept?.value) };
}

export function messages(topic, draw) {
  const form = { from: "newest", offset: "", time: "", partition: "all", text: "", key: "", isolation: ISOLATION_LEVELS[0] };
  const expanded = new Set();
  let searched = {}; // The query of the shown records. Editing the form does not change it until the next search.
  let found = [];
  let result = null;
  let isBusy = false;
  let failure = "";
  const formats = keptFormats(topic);
  let generation = 0;

  const lacksStart = () => (form.from === "offset" || form.from === "time") && !form[form.from];

  function search() {
    generation += 1;
    const { from, partition, text, key, isolation } = form;
    searched = { topic, from, partition, text, key, isolation, keyFormat: formats.key, valueFormat: formats.value, at: from === "time" ? new Date(form.time).getTime() : from === "offset" ? form.offset : null };
    [found, result, isBusy, failure] = [[], null, false, ""];
    expanded.clear();
    if (lacksStart()) draw();
    else if (from === "live") tail(generation);
    else load({});
  }

  /** Sends one request and adds its records. Returns false if another search has started meanwhile. */
  async function load(position, merge = (records) => [...found, ...records]) {
    const own = generation;
    isBusy = true;
    queueMicrotask(draw);
    const response = await get("api/messages", { ...searched, ...position }).catch((error) => error);
    if (own !== generation) return false;
    isBusy = false;
    failure = response instanceof Error ? response.message : "";
    if (!failure) {
      const shown = new Set(found.map(keyOf));
      found = merge(response.records.filter((each) => !shown.has(keyOf(each))));
      result = { ...response, scanned: response.scanned + (result?.scanned ?? 0), reached: { ...result?.reached, ...response.reached } };
    }
    draw();
    return true;
  }

  const loadMore = () => load(searched.from === "newest" ? { before: places(result.next) } : { from: "after", after: places(result.next) });

  /** Polls for new records, also through failures, until another search starts or the tab closes. */
  async function tail(own) {
    while (own === generation) {
      const position = result ? { from: "after", after: places(result.reached) } : { from: "end" };
      if (!(await load(position, (records) => [...records.reverse(), ...found].slice(0, MAX_LIVE_RECORDS)))) return;
      await new Promise((resolve) => setTimeout(resolve, LIVE_MS));
    }
  }

  const download = () =>
    attempt(async () => {
      const query = { ...searched, from: ["newest", "live"].includes(searched.from) ? "oldest" : searched.from };
      const { unavailable } = await get("api/messages", { ...query, from: "end" });
      if (unavailable.length) throw new Error(t("messages.unavailable", { partitions: listed(unavailable), count: unavailable.length }));
      Object.assign(document.createElement("a"), { href: urlOf("api/messages/download", query), download: `${topic}.jsonl` }).click();
    });

  const select = (label, name, options) => h("select", { key: name, "aria-label": label, onchange: (event) => { form[name] = event.target.value; search(); } }, optionsOf(options, form[name]));
  const input = (label, name, properties) => h("input", { key: name, "aria-label": label, placeholder: label, value: form[name], oninput: (event) => (form[name] = event.target.value), ...properties });

  const formatField = (part) => {
    const choose = (event) => {
      const isDrawnHere = [formats[part], event.target.value].every((name) => ["text", "json", "hex"].includes(name));
      formats[part] = event.target.value;
      localStorage.setItem(`formats ${topic}`, JSON.stringify(formats));
      (isDrawnHere ? draw : search)();
    };
    return h("label", { class: "check" }, h("span", { class: "quiet" }, t(`messages.format.${part}`)), h("select", { onchange: choose }, optionsOf(formatOptions(), formats[part])));
  };
  const produced = () => form.from !== "live" && search();

  const controls = () =>
    h(
      "form",
      { class: "bar", onsubmit: (event) => { event.preventDefault(); search(); } },
      select(t("messages.from"), "from", STARTS.map((each) => [each, t(`messages.start.${each}`)])),
      h("span", { class: "optional" }, form.from === "offset" && input(t("messages.column.offset"), "offset", { ...wholeNumber(), size: 9 }), form.from === "time" && input(t("messages.column.time"), "time", { type: "datetime-local", step: 1, required: true })),
      select(t("topics.partition"), "partition", [["all", t("messages.everywhere")], ...partitionsOf(topic).map(({ index }) => [index, `${t("topics.partition")} ${index}`])]),
      select(t("messages.isolation"), "isolation", ISOLATION_LEVELS),
      input(t("messages.text"), "text", { type: "search", class: "grow" }),
      input(t("messages.key"), "key", { type: "search", size: 10 }),
      h("button", { class: "primary" }, t("messages.look")),
    );

  const summary = () => (!result ? "" : searched.from === "live" ? t("messages.listening") : t("messages.scanned", { shown: found.length, count: result.scanned }));

  const toggle = (key) => {
    if (!expanded.delete(key)) expanded.add(key);
    draw();
  };

  const records = () => {
    if (found.length) return recordTable(found, formats, expanded, toggle, (record) => resend(topic, record, produced));
    if (lacksStart()) return empty(t("messages.enterStart"));
    return !failure && (result ? empty(t("messages.none")) : isBusy ? loading() : null);
  };

  const view = () => [
    controls(),
    h(
      "div",
      { class: "bar" },
      h("span", { class: "quiet", role: "status" }, summary()),
      h("span", { class: "spacer" }),
      formatField("key"),
      formatField("value"),
      h("button", { disabled: !result, title: t("messages.download.what"), onclick: download }, t("messages.download")),
      action(t("messages.write"), () => produce(topic, produced)),
    ),
    h("div", null, failure && failureText(failure), result?.unavailable.length > 0 && failureText(t("messages.unavailable", { partitions: listed(result.unavailable), count: result.unavailable.length }))),
    h("div", null, records()),
    h("div", null, searched.from !== "live" && result && Object.keys(result.next).length > 0 && h("p", null, h("button", { disabled: isBusy, onclick: loadMore }, t("messages.more")))),
    command(consumerCommand(searched)),
  ];
  search();
  return { view, refresh: search, end: () => (generation += 1) };
}

/** Returns the command that reads the same partitions. The tool cannot filter, and starts at an offset only in a single partition. */
function consumerCommand({ topic, from, at, partition, isolation }) {
  const isSingle = partition !== "all";
  const start = from === "live" ? false : isSingle && from === "offset" && at ? ["--offset", at] : "--from-beginning";
  return tool("kafka-console-consumer", ["--topic", topic], isSingle && ["--partition", partition], start, isolation === "read_committed" && ["--isolation-level", isolation]);
}
