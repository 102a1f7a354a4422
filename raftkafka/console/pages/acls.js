// The ACLs tab of the Security view.

import { command, tool } from "./commands.js";
import { confirmAction, openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { action, actions, contains, empty, table, tag } from "./parts.js";
import { post } from "./server.js";
import { t } from "./texts.js";

const CLUSTER_NAME = "kafka-cluster";
const RESOURCE_OPTIONS = { TOPIC: "--topic", GROUP: "--group", TRANSACTIONAL_ID: "--transactional-id", DELEGATION_TOKEN: "--delegation-token", USER: "--user-principal" };
const PREFIX_TYPES = ["TOPIC", "GROUP", "TRANSACTIONAL_ID"];
const NEW_TYPES = [...PREFIX_TYPES, "CLUSTER"];

export const acls = {
  path: "api/acls",
  button: (data, refresh) => data.enabled && action(t("acls.add"), () => add(data.operations, refresh), "primary"),
  view(data, text, refresh) {
    if (!data.enabled) return empty(t("acls.disabled"));
    const shown = data.acls.filter((each) => contains(Object.values(each).join(" "), text));
    const columns = [
      [t("acls.principal"), (each) => each.principal, "full name"],
      [t("acls.permission"), (each) => tag(each.permission, each.permission === "ALLOW" ? "good" : "bad")],
      [t("acls.operation"), (each) => each.operation, "double"],
      [t("acls.type"), (each) => each.type, "full"],
      [t("acls.resource"), (each) => [h("span", { class: "mono" }, each.name), each.pattern === "PREFIXED" && tag(t("acls.prefix"))], "name double"],
      [t("acls.host"), (each) => each.host, "name"],
      actions((each) => action(t("shell.delete"), () => remove(each, refresh), "quiet")),
    ];
    return [shown.length ? table(columns, shown, JSON.stringify) : empty(data.acls.length ? t("shell.noMatch") : t("acls.none")), command(tool("kafka-acls", "--list"))];
  },
};

function aclCommand(mode, { principal, permission, host, type, name, pattern }, operations) {
  // The tool trims each name, and knows prefixes only for some types, so it would select another ACL.
  if ([principal, host, name].some((each) => /^[\s\p{Cc}]|[\s\p{Cc}]$/u.test(each)) || (pattern !== "LITERAL" && !PREFIX_TYPES.includes(type))) return null;
  const side = permission.toLowerCase();
  const resource = type === "CLUSTER" ? "--cluster" : [RESOURCE_OPTIONS[type], name];
  // Apache Kafka's tool expects DescribeConfigs, not DESCRIBE_CONFIGS.
  const named = operations.map((each) => ["--operation", each.split("_").map((word) => word[0] + word.slice(1).toLowerCase()).join("")]);
  return tool("kafka-acls", ...mode, [`--${side}-principal`, principal], host !== "*" && [`--${side}-host`, host], ...named, resource, pattern !== "LITERAL" && ["--resource-pattern-type", pattern.toLowerCase()]);
}

function add(validOperations, refresh) {
  const request = (values) => {
    const trimmed = { ...values, principal: values.principal.trim(), name: values.name.trim(), host: values.host.trim() };
    return values.type === "CLUSTER" ? { ...trimmed, name: CLUSTER_NAME, pattern: "LITERAL" } : trimmed;
  };
  openDialog({
    title: t("acls.add"),
    values: { principal: "", permission: "ALLOW", type: "TOPIC", name: "", pattern: "LITERAL", host: "*", operations: [] },
    button: t("acls.add"),
    describe: (form) => [
      form.input(t("acls.principal"), "principal", { required: true, autofocus: true, placeholder: "User:alice", pattern: ".+:.+", title: t("acls.principal.what") }),
      h("div", { class: "pair" }, form.select(t("acls.permission"), "permission", ["ALLOW", "DENY"]), form.input(t("acls.host"), "host", { required: true })),
      form.select(t("acls.type"), "type", NEW_TYPES, () => (form.values.operations = [])),
      h("div", { class: "pair" }, form.values.type !== "CLUSTER" && [form.input(t("acls.resource"), "name", { required: true, placeholder: t("acls.resource.what") }), form.select(t("acls.pattern"), "pattern", ["LITERAL", "PREFIXED"])]),
      form.checkboxes(t("acls.operations"), "operations", validOperations[form.values.type]),
    ],
    isReady: (values) => values.operations.length > 0,
    equivalent: (values) => values.operations.length > 0 && aclCommand(["--add"], request(values), values.operations),
    act: async (values) => {
      await post("api/acls/add", request(values));
      await refresh();
    },
  });
}

function remove(acl, refresh) {
  confirmAction({
    title: t("acls.delete"),
    sentence: t("acls.delete.what", { acl: `${acl.principal} ${acl.permission} ${acl.operation} ${acl.type} ${acl.name}` }),
    commandLine: aclCommand(["--remove", "--force"], acl, [acl.operation]),
    act: async () => {
      await post("api/acls/delete", acl);
      await refresh();
    },
  });
}
