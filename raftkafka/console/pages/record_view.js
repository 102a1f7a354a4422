// Shows records as rows of a compact table. A row expands to the full key, value and headers.
//
// Invariant: data is shown exactly. JSON is only indented, because parsing it would round large numbers and drop duplicate keys.

import { h } from "./dom.js";
import { tag } from "./parts.js";
import { bytes, dateTime, t } from "./texts.js";

const COLUMNS = ["time", "partition", "offset", "key", "value"];
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
const MAX_INDENT = 40;

export function keyOf(record) {
  return `${record.partition}-${record.offset}`;
}

/** Returns the table. `format` is text, json or hex, and `expanded` has the keys of the expanded records. */
export function recordTable(records, format, expanded, toggle) {
  return h(
    "table",
    { class: `records as-${format}` },
    h("thead", null, h("tr", null, COLUMNS.map((name) => h("th", { class: `of-${name}` }, t(`messages.column.${name}`))))),
    records.map((each) => {
      const isExpanded = expanded.has(keyOf(each));
      return h("tbody", { key: keyOf(each), class: each.transaction }, row(each, format, isExpanded, () => toggle(keyOf(each))), isExpanded && details(each, format));
    }),
  );
}

function row(record, format, isExpanded, toggle) {
  const outcome = record.transaction && record.transaction !== "committed" && tag(t(`messages.outcome.${record.transaction}`), record.transaction === "aborted" ? "bad" : "warn", t(`messages.outcome.${record.transaction}.what`));
  const headers = record.headers.length > 0 && tag(t("messages.headerCount", { count: record.headers.length }));
  return h(
    "tr",
    { onclick: () => getSelection().isCollapsed && toggle() },
    h("td", { class: "of-time" }, h("button", { class: "expander", "aria-expanded": String(isExpanded), "aria-label": t("messages.details") }), dateTime(record.time)),
    h("td", { class: "of-partition", "data-label": t("messages.column.partition") }, record.partition),
    h("td", { class: "of-offset", "data-label": t("messages.column.offset") }, record.offset),
    h("td", { class: "value of-key", "data-label": t("messages.column.key") }, h("div", null, content(record.key, format))),
    h("td", { class: "value of-value", "data-label": t("messages.column.value") }, h("div", null, outcome, content(record.value, format), headers)),
  );
}

function details(record, format) {
  const part = (name, data, as) => [h("dt", null, name, data && h("small", null, ` ${bytes(data.size)}`)), h("dd", null, content(data, as), data?.schema?.error && h("p", { class: "failure" }, data.schema.error))];
  const as = (data) => (format === "text" && data?.schema?.text ? "json" : format);
  return h(
    "tr",
    { class: "details" },
    h(
      "td",
      { colspan: COLUMNS.length },
      h(
        "dl",
        null,
        part(t("messages.column.key"), record.key, as(record.key)),
        part(t("messages.column.value"), record.value, as(record.value)),
        record.headers.map(([name, value]) => part(t("messages.header", { name }), value, format)),
        h("dt", null, t("messages.column.time")),
        h("dd", { class: "mono" }, record.time),
        record.transaction && [h("dt", null, t("messages.transaction")), h("dd", null, t(`messages.outcome.${record.transaction}.what`))],
      ),
    ),
  );
}

/** Shows a key, a value or a header value. */
function content(data, format) {
  if (data === null) return h("span", { class: "quiet" }, "null");
  if (!data.size) return h("span", { class: "quiet" }, t("messages.empty"));
  const { schema } = data;
  const isDecoded = format !== "hex" && schema?.text != null;
  const isHex = !isDecoded && (data.hex || format === "hex");
  const { text, truncated } = isDecoded ? schema : data;
  return [
    schema && tag(`${schema.format ? `${schema.format} ` : ""}${t("messages.schema", { id: String(schema.id) })}`, schema.error ? "bad" : "accent", schema.error || (schema.format ? null : t("messages.schema.what"))),
    isHex && format !== "hex" && tag("hex"),
    h("pre", null, isHex ? hexOf(data) : format === "json" ? indented(text) : text),
    truncated && tag(t("messages.cut", { size: bytes(data.size) }), "warn", t("messages.cut.what")),
  ];
}

function hexOf({ text, hex }) {
  return (hex ? text.match(/../g) : [...new TextEncoder().encode(text)].map((byte) => byte.toString(16).padStart(2, "0"))).join(" ");
}

/** Indents JSON without changing any of its tokens. Other text is returned as it is. */
function indented(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const newLine = (change) => `\n${"  ".repeat(Math.min(MAX_INDENT, (depth += change)))}`;
  const layout = (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    return token === "," ? `,${newLine(0)}` : token === ":" ? ": " : token;
  };
  return text.match(JSON_TOKEN).map(layout).join("");
}
