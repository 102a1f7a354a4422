// Shows records as rows of a compact table. A row expands to the full key, value and headers.
//
// Invariant: data is shown exactly. JSON is only indented, because parsing it would round large numbers and drop duplicate keys.

import { h } from "./dom.js";
import { action, tag } from "./parts.js";
import { session } from "./server.js";
import { bytes, dateTime, t } from "./texts.js";

const COLUMNS = ["time", "partition", "offset", "key", "value"];
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;
const MAX_INDENT = 40;

export function keyOf(record) {
  return `${record.partition}-${record.offset}`;
}

/** Returns the formats of a key or value as [name, text]. */
export function formatOptions() {
  return [...["text", "json", "hex", "long", "int", "double"].map((name) => [name, t(`messages.as.${name}`)]), ...session.messageTypes.map((name) => [`protobuf:${name}`, name])];
}

/** Returns the table. `formats` has the format of the key and of the value, and `expanded` has the keys of the expanded records. */
export function recordTable(records, formats, expanded, toggle, resend) {
  return h(
    "table",
    { class: "records" },
    h("thead", null, h("tr", null, COLUMNS.map((name) => h("th", { class: `of-${name}` }, t(`messages.column.${name}`))))),
    records.map((each) => {
      const isExpanded = expanded.has(keyOf(each));
      return h("tbody", { key: keyOf(each), class: each.transaction }, row(each, formats, isExpanded, () => toggle(keyOf(each))), isExpanded && details(each, formats, () => resend(each)));
    }),
  );
}

function row(record, formats, isExpanded, toggle) {
  const outcome = record.transaction && record.transaction !== "committed" && tag(t(`messages.outcome.${record.transaction}`), record.transaction === "aborted" ? "bad" : "warn", t(`messages.outcome.${record.transaction}.what`));
  const headers = record.headers.length > 0 && tag(t("messages.headerCount", { count: record.headers.length }));
  return h(
    "tr",
    { onclick: () => getSelection().isCollapsed && toggle() },
    h("td", { class: "of-time" }, h("button", { class: "expander", "aria-expanded": String(isExpanded), "aria-label": t("messages.details") }), dateTime(record.time)),
    h("td", { class: "of-partition", "data-label": t("messages.column.partition") }, record.partition),
    h("td", { class: "of-offset", "data-label": t("messages.column.offset") }, record.offset),
    h("td", { class: `value of-key${formats.key === "json" ? " as-json" : ""}`, "data-label": t("messages.column.key") }, h("div", null, content(record.key, formats.key))),
    h("td", { class: `value of-value${formats.value === "json" ? " as-json" : ""}`, "data-label": t("messages.column.value") }, h("div", null, outcome, content(record.value, formats.value), headers)),
  );
}

function details(record, formats, resend) {
  const part = (name, data, as) => [h("dt", null, name, data && h("small", null, ` ${bytes(data.size)}`)), h("dd", null, content(data, as), data && remark(data))];
  const as = (data, format) => (format !== "hex" && (data?.schema ?? data?.decoded)?.text ? "json" : format);
  return h(
    "tr",
    { class: "details" },
    h(
      "td",
      { colspan: COLUMNS.length },
      h(
        "dl",
        null,
        part(t("messages.column.key"), record.key, as(record.key, formats.key)),
        part(t("messages.column.value"), record.value, as(record.value, formats.value)),
        record.headers.map(([name, value]) => part(t("messages.header", { name }), value, formats.value)),
        h("dt", null, t("messages.column.time")),
        h("dd", { class: "mono" }, record.time),
        record.transaction && [h("dt", null, t("messages.transaction")), h("dd", null, t(`messages.outcome.${record.transaction}.what`))],
      ),
      action(t("messages.resend"), resend),
    ),
  );
}

/** Says why data could not be decoded, or what it would be as a Long. */
function remark({ schema, decoded, size, hex, text }) {
  const error = (schema ?? decoded)?.error;
  if (error) return h("p", { class: schema?.unknown ? "hint" : "failure" }, error);
  return !schema && !decoded && hex && size === 8 && h("p", { class: "hint" }, t("messages.asLong", { value: String(BigInt.asIntN(64, BigInt(`0x${text}`))) }));
}

/** Shows a key, a value or a header value. */
function content(data, format) {
  if (data === null) return h("span", { class: "quiet" }, "null");
  const { schema, decoded } = data;
  const isDecoded = format !== "hex" && (schema ?? decoded)?.text != null;
  if (!data.size && !isDecoded) return h("span", { class: "quiet" }, t("messages.empty"));
  const isHex = !isDecoded && (data.hex || format === "hex");
  const { text, truncated } = isDecoded ? schema ?? decoded : data;
  return [
    schema && tag(`${schema.format ? `${schema.format} ` : ""}${t("messages.schema", { id: String(schema.id) })}`, schema.unknown ? "" : schema.error ? "bad" : "accent", schema.error || (schema.format ? null : t("messages.schema.what"))),
    decoded?.error && tag(t("messages.notIn", decoded), "warn", decoded.error),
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
