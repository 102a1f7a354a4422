// The Quotas tab of the Security view. An entity maps each of its types to a name, or to null for the default of that type.

import { isolated } from "./bidi.js";
import { tool } from "./commands.js";
import { confirmAction, openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { action, actions, contains, empty, table } from "./parts.js";
import { post } from "./server.js";
import { binaryBytes, number, t } from "./texts.js";

const TOOL_TYPES = { user: "users", "client-id": "clients", ip: "ips" };
const ENTITY_KINDS = ["user", "client-id", "user client-id", "ip"];
const CLIENT_KEYS = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
const IP_KEYS = ["connection_creation_rate"];

export const quotas = {
  path: "api/quotas",
  button: (_, refresh) => action(t("quotas.add"), () => edit(null, refresh), "primary"),
  view(all, text, refresh) {
    const shown = all.filter((each) => contains(entityText(each.entity), text));
    const keys = [...CLIENT_KEYS, ...IP_KEYS].filter((key) => all.some((each) => key in each.values));
    const columns = [
      [t("quotas.appliesTo"), (each) => entityText(each.entity), "full name"],
      ...keys.map((key) => [t(`quotas.key.${key}`), (each) => valueText(key, each.values[key]), "number"]),
      actions((each) => [action(t("settings.change"), () => edit(each, refresh), "quiet"), action(t("shell.delete"), () => remove(each, refresh), "quiet")]),
    ];
    return shown.length ? table(columns, shown, (each) => JSON.stringify(each.entity)) : empty(all.length ? t("shell.noMatch") : t("quotas.none"));
  },
};

function typesOf(entity) {
  return Object.keys(TOOL_TYPES).filter((type) => type in entity);
}

function entityText(entity) {
  return typesOf(entity).map((type) => `${t(`quotas.entity.${type}`)}: ${isolated(entity[type] ?? t("quotas.default"))}`).join(", ");
}

function valueText(key, value) {
  if (value === undefined) return "–";
  return key.endsWith("byte_rate") ? h("span", { title: number(value) }, `${binaryBytes(value)}/s`) : `${number(value, 3)}${key === "request_percentage" ? " %" : "/s"}`;
}

function quotaCommand({ entity, values }) {
  if (Object.values(entity).includes("")) return null; // The tool reads an empty name as the default entity.
  const names = typesOf(entity).flatMap((type) => [["--entity-type", TOOL_TYPES[type]], entity[type] === null ? "--entity-default" : ["--entity-name", entity[type]]]);
  const added = Object.entries(values).filter(([, value]) => value !== null).map((pair) => pair.join("="));
  const deleted = Object.keys(values).filter((key) => values[key] === null);
  return added.length + deleted.length > 0 && tool("kafka-configs", "--alter", ...names, added.length > 0 && ["--add-config", added.join()], deleted.length > 0 && ["--delete-config", deleted.join()]);
}

async function apply(request, refresh) {
  await post("api/quotas", request);
  await refresh();
}

function edit(existing, refresh) {
  const keysOf = (values) => (values.kind === "ip" ? IP_KEYS : CLIENT_KEYS);
  const request = (values) => ({
    entity: existing?.entity ?? Object.fromEntries(values.kind.split(" ").map((type) => [type, values[type] || null])),
    values: Object.fromEntries(keysOf(values).filter((key) => values[key] || (existing && key in existing.values)).map((key) => [key, values[key] || null])),
  });
  const initial = Object.fromEntries([...Object.keys(TOOL_TYPES), ...CLIENT_KEYS, ...IP_KEYS].map((key) => [key, String(existing?.values[key] ?? "")]));
  const label = (kind) => kind.split(" ").map((type) => t(`quotas.entity.${type}`)).join(" + ");
  openDialog({
    title: existing ? entityText(existing.entity) : t("quotas.add"),
    values: { ...initial, kind: existing ? typesOf(existing.entity).join(" ") : ENTITY_KINDS[0] },
    button: t("settings.set"),
    describe: (form) => [
      !existing && [
        form.select(t("quotas.appliesTo"), "kind", ENTITY_KINDS.map((kind) => [kind, label(kind)])),
        h("div", { class: "pair" }, form.values.kind.split(" ").map((type) => form.input(label(type), type, { placeholder: t("quotas.emptyIsDefault") }))),
      ],
      h("div", { class: "pair" }, keysOf(form.values).map((key) => form.input(`${t(`quotas.key.${key}`)} (${t(`quotas.unit.${key}`)})`, key, { inputmode: "decimal", pattern: "[0-9]+([.][0-9]+)?", title: t("quotas.number"), placeholder: t("settings.unset") }))),
    ],
    isReady: (values) => Object.keys(request(values).values).length > 0,
    equivalent: (values) => quotaCommand(request(values)),
    act: (values) => apply(request(values), refresh),
  });
}

function remove({ entity, values }, refresh) {
  const request = { entity, values: Object.fromEntries(Object.keys(values).map((key) => [key, null])) };
  confirmAction({ title: t("quotas.delete"), sentence: t("quotas.delete.what", { entity: entityText(entity) }), commandLine: quotaCommand(request), act: () => apply(request, refresh) });
}
