// The dialogs that produce a new record, and that resend a displayed one.

import { openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { isInternal, partitionsOf } from "./health.js";
import { failureText, note } from "./parts.js";
import { formatOptions } from "./record_view.js";
import { get, live, post, session } from "./server.js";
import { number, t } from "./texts.js";

const PARTS = ["key", "value"];

function partitionField(form, topic) {
  return form.select(t("topics.partition"), "partition", [["", t("messages.byKey")], ...partitionsOf(topic).map(({ index }) => index)]);
}

async function send(path, body, done) {
  const { partition, offset } = await post(path, body);
  note(t("messages.written", { partition: number(partition), offset: number(offset) }));
  done();
}

/** Loads the subjects and the latest schema of one. `PARTSchema` is then {id, text, types} or {failure}. */
async function loadSchema(form, topic, part, chosen) {
  const { values } = form;
  const own = (values[`${part}Schema`] = {});
  const loaded = await (async () => {
    values.subjects = await get("api/subjects");
    const subject = (values[`${part}Subject`] = chosen ?? values.subjects.find((each) => each === `${topic}-${part}`) ?? "");
    return subject ? get("api/schema", { subject }) : {};
  })().catch((error) => ({ failure: error.message }));
  if (values[`${part}Schema`] !== own) return; // The user has chosen another subject meanwhile.
  values[`${part}Type`] = loaded.types?.[0] ?? "";
  form.set(`${part}Schema`, loaded);
}

function formatFields(form, topic, part) {
  const formats = [...formatOptions().filter(([name]) => name !== "json"), ...(session.hasRegistry ? [["schema", t("messages.as.schema")]] : [])];
  const hasSchema = form.values[`${part}Format`] === "schema";
  const { id, text, types = [], failure } = form.values[`${part}Schema`];
  return h(
    "div",
    null,
    form.select(t(`messages.format.${part}`), `${part}Format`, formats, (name) => name === "schema" && loadSchema(form, topic, part)),
    hasSchema && [
      form.select(t("messages.subject"), `${part}Subject`, ["", ...form.values.subjects], (subject) => loadSchema(form, topic, part, subject)),
      types.length > 1 && form.select(t("messages.type"), `${part}Type`, types),
      failure && failureText(failure),
      id && h("details", null, h("summary", null, t("messages.schema", { id: String(id) })), h("pre", null, text)),
    ],
  );
}

export function produce(topic, done) {
  const ofParts = (fields) => Object.fromEntries(PARTS.flatMap((part) => Object.entries(fields(part)).map(([name, value]) => [part + name, value])));
  const texts = (values) => ({ key: values.key || null, value: values.isTombstone ? null : values.value });
  openDialog({
    title: t("messages.write"),
    values: { key: "", value: "", isTombstone: false, partition: "", headers: [], subjects: [], ...ofParts(() => ({ Format: "text", Subject: "", Type: "", Schema: {} })) },
    button: t("messages.write"),
    describe: (form) => [
      form.input(t("messages.column.key"), "key"),
      form.textarea(t("messages.column.value"), "value", { rows: 5, autofocus: true, disabled: form.values.isTombstone }),
      form.checkbox(t("messages.tombstone"), "isTombstone"),
      h("div", { class: "pair formats" }, PARTS.map((part) => formatFields(form, topic, part))),
      form.namedValues(t("messages.addHeader"), "headers", { name: { placeholder: t("messages.headerName"), required: true }, value: { placeholder: t("messages.headerValue") } }),
      partitionField(form, topic),
    ],
    isReady: (values) => PARTS.every((part) => texts(values)[part] === null || values[`${part}Format`] !== "schema" || values[`${part}Schema`].id),
    act: (values) => {
      const formats = ofParts((part) => ({ Format: values[`${part}Format`], SchemaId: values[`${part}Schema`].id, Type: values[`${part}Type`] }));
      return send("api/messages", { topic, ...texts(values), ...formats, partition: values.partition, headers: values.headers.map(({ name, value }) => [name, value]) }, done);
    },
  });
}

/** The console reads the record again, because the page may have only the beginning of it. */
export function resend(topic, { partition, offset }, done) {
  openDialog({
    title: t("messages.resend"),
    values: { topic, partition },
    button: t("messages.resend"),
    describe: (form) => [
      h("p", null, t("messages.resend.what", { partition: `${topic}-${partition}`, offset })),
      form.select(t("topics.topic"), "topic", Object.keys(live.topics).filter((each) => each === topic || !isInternal(each)).sort(), (chosen) => (form.values.partition = chosen === topic ? partition : "")),
      partitionField(form, form.values.topic),
    ],
    act: (values) => send("api/messages/resend", { topic, partition, offset, toTopic: values.topic, toPartition: values.partition }, done),
  });
}
