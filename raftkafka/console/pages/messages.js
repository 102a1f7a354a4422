// The Messages tab: browses, searches and tails the records of a topic, and produces single records.

import { h } from "./dom.js";
import { partitionsOf } from "./health.js";
import { openDialog, command, field, note, tool } from "./parts.js";
import { get, post, session } from "./server.js";
import { bytes, clock, number, t } from "./texts.js";

const STARTS = ["newest", "oldest", "offset", "time", "live"];
const MAX_LIVE_RECORDS = 500;
const LIVE_MS = 400;

export function messages(topic) {
  const requested = { from: "newest", at: "", partition: "all", text: "", key: "" };
  let found = [];
  let next = {};
  let state = "";
  let failure = "";
  let format = "text";
  let generation = 0;
  let redraw = () => {};

  /** Formats offsets by partition for a request: `0:120,1:98`. */
  const places = (offsets) => Object.entries(offsets).map(([partition, offset]) => `${partition}:${offset}`).join(",");

  const query = (values) => get("api/messages", { topic, partition: requested.partition, text: requested.text, key: requested.key, ...values });

  async function search(more = false) {
    generation += 1;
    const ownGeneration = generation;
    state = "asking";
    failure = "";
    redraw();
    try {
      if (requested.from === "live") return await listen(ownGeneration);
      const at = requested.from === "time" ? String(new Date(requested.at).getTime()) : requested.at;
      const on = !more ? {} : requested.from === "newest" ? { before: places(next) } : { from: "after", after: places(next) };
      const result = await query({ from: requested.from, at, ...on });
      if (ownGeneration !== generation) return undefined;
      found = more ? [...found, ...result.records] : result.records;
      next = result.next;
      state = t("messages.scanned", { count: result.scanned });
    } catch (error) {
      if (ownGeneration !== generation) return undefined;
      failure = error.message;
      state = "";
    }
    return redraw();
  }

  /** Polls for new records until another search starts or the tab closes. */
  async function listen(ownGeneration) {
    found = [];
    let offsets = places((await get("api/topic", { name: topic }).then(({ partitions }) => Object.fromEntries(Object.entries(partitions).map(([partition, { end }]) => [partition, end ?? 0])))));
    while (ownGeneration === generation) {
      const result = await query({ from: "after", after: offsets });
      if (ownGeneration !== generation) return;
      found = [...result.records.reverse(), ...found].slice(0, MAX_LIVE_RECORDS);
      offsets = places(result.reached);
      state = t("messages.listening");
      redraw();
      await new Promise((resolve) => setTimeout(resolve, LIVE_MS));
    }
  }

  const set = (name) => (event) => {
    requested[name] = event.target.value;
    redraw();
    if (event.type === "change") search();
  };

  const view = () => [
    h(
      "form",
      { class: "bar", onsubmit: (event) => { event.preventDefault(); search(); } },
      h("select", { "aria-label": t("messages.from"), onchange: set("from") }, STARTS.map((each) => h("option", { value: each, selected: each === requested.from }, t(`messages.${each}`)))),
      requested.from === "offset" && h("input", { inputmode: "numeric", placeholder: t("messages.offset"), value: requested.at, oninput: set("at"), size: 9 }),
      requested.from === "time" && h("input", { type: "datetime-local", step: 1, value: requested.at, oninput: set("at") }),
      h("select", { "aria-label": t("topics.partition"), onchange: set("partition") }, h("option", { value: "all" }, t("messages.everywhere")), partitionsOf(topic).map(({ index }) => h("option", { value: index, selected: String(index) === requested.partition }, `${t("topics.partition")} ${index}`))),
      h("input", { type: "search", placeholder: t("messages.text"), "aria-label": t("messages.text"), value: requested.text, oninput: set("text") }),
      h("input", { type: "search", placeholder: t("messages.key"), "aria-label": t("messages.key"), value: requested.key, oninput: set("key"), size: 10 }),
      h("button", { class: "primary" }, t("messages.look")),
      h("span", { class: "spacer" }),
      h("select", { "aria-label": t("messages.format"), onchange: (event) => { format = event.target.value; redraw(); } }, ["text", "json", "hex"].map((each) => h("option", { value: each, selected: each === format }, t(`messages.as.${each}`)))),
      !session.readOnly && h("button", { type: "button", onclick: () => write(topic, () => search()) }, t("messages.write")),
    ),
    failure ? h("p", { class: "failure", role: "alert" }, failure) : h("p", { class: "quiet" }, state === "asking" ? t("health.asking") : state),
    found.length
      ? h(
          "div",
          { class: "wide" },
          h(
            "table",
            null,
            h("thead", null, h("tr", null, ["time", "place", "key", "value"].map((each) => h("th", null, t(`messages.column.${each}`))))),
            h("tbody", null, found.map((each) => row(each, format))),
          ),
        )
      : state !== "asking" && !failure && h("p", { class: "empty" }, t("messages.none")),
    requested.from !== "live" && Object.keys(next).length > 0 && h("p", null, h("button", { onclick: () => search(true) }, t("messages.more"))),
    h("p", null, command(tool("kafka-console-consumer", "--topic", topic, ...(requested.from === "oldest" ? ["--from-beginning"] : [])))),
  ];
  return {
    view,
    begin(draw) {
      redraw = draw;
      search();
    },
    end() {
      generation += 1;
    },
  };
}

function row(each, format) {
  return h(
    "tr",
    { key: `${each.partition}-${each.offset}` },
    h("td", { title: new Date(each.time).toISOString() }, clock(each.time)),
    h("td", { class: "mono" }, `${each.partition}:${each.offset}`),
    h("td", { class: "value" }, shown(each.key, "text")),
    h("td", { class: "value" }, shown(each.value, format), each.headers.length > 0 && h("p", { class: "quiet" }, each.headers.map(([name, value]) => h("code", null, `${name}=${value?.text ?? "null"}  `)))),
  );
}

function shown(data, format) {
  if (data === null) return h("span", { class: "quiet" }, "null");
  let text = data.text;
  if (format === "json" && !data.hex) {
    try {
      text = JSON.stringify(JSON.parse(text), null, 2);
    } catch {
      // The value is not JSON, so it is shown as text.
    }
  } else if (format === "hex" && !data.hex) {
    text = [...new TextEncoder().encode(text)].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
  }
  const cut = data.size > new TextEncoder().encode(data.text).length && !data.hex;
  return [h("pre", null, text), (data.hex || cut) && h("small", { class: "quiet" }, data.hex ? `hex, ${bytes(data.size)}` : t("messages.cut", { size: bytes(data.size) }))];
}

function write(topic, done) {
  openDialog({
    title: t("messages.write"),
    values: { key: "", value: "", partition: "", headers: "" },
    button: t("messages.write"),
    describe: (values, change) => [
      field(t("messages.column.key"), "key", values, change),
      h("label", { class: "field" }, h("span", null, t("messages.column.value")), h("textarea", { rows: 5, autofocus: true, value: values.value, oninput: (event) => change("value", event.target.value) })),
      field(t("messages.headers"), "headers", values, change, { placeholder: "trace=1, source=console" }),
      field(t("messages.partitionOrKey"), "partition", values, change, { inputmode: "numeric" }),
    ],
    act: async (values) => {
      const headers = values.headers.split(",").filter((each) => each.trim()).map((each) => { const [name, ...rest] = each.split("="); return [name.trim(), rest.join("=")]; });
      const { partition, offset } = await post("api/messages", { topic, key: values.key || null, value: values.value, partition: values.partition, headers });
      note(t("messages.written", { partition: number(partition), offset: number(offset) }));
      done();
    },
  });
}
