// The Users tab of the Security view: the SCRAM credentials that the cluster stores.

import { command, tool } from "./commands.js";
import { confirmAction, openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { action, actions, contains, empty, table, tag } from "./parts.js";
import { post } from "./server.js";
import { number, t } from "./texts.js";

const MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

export const users = {
  path: "api/users",
  button: (_, refresh) => action(t("users.add"), () => setPassword(null, refresh), "primary"),
  view(all, text, refresh) {
    const shown = all.filter((each) => contains(each.name, text));
    const columns = [
      [t("quotas.entity.user"), (each) => [each.name, each.isOwn && tag(t("users.own"), "accent")], "full name"],
      [t("users.mechanism"), (each) => each.mechanism, "double"],
      [t("users.iterations"), (each) => number(each.iterations), "number"],
      actions((each) => !each.isOwn && [action(t("users.change"), () => setPassword(each, refresh), "quiet"), action(t("shell.delete"), () => remove(each, refresh), "quiet")]),
    ];
    return [
      shown.length ? table(columns, shown, (each) => `${each.mechanism} ${each.name}`) : empty(all.length ? t("shell.noMatch") : t("users.none")),
      h("p", { class: "hint" }, t("users.what")),
      command(tool("kafka-configs", "--describe", ["--entity-type", "users"])),
    ];
  },
};

function alterCommand(name, ...words) {
  return tool("kafka-configs", "--alter", ["--entity-type", "users"], ["--entity-name", name], ...words);
}

function setPassword(existing, refresh) {
  const title = t(existing ? "users.change" : "users.add");
  openDialog({
    title,
    values: { name: existing?.name ?? "", mechanism: existing?.mechanism ?? MECHANISMS[0], password: "" },
    button: title,
    describe: (form) => [
      form.input(t("quotas.entity.user"), "name", { required: true, disabled: Boolean(existing) }),
      form.select(t("users.mechanism"), "mechanism", existing ? [existing.mechanism] : MECHANISMS),
      form.input(t("users.password"), "password", { type: "password", required: true, autocomplete: "new-password" }),
      h("p", { class: "hint" }, t("users.password.what")),
    ],
    equivalent: (values) => `${alterCommand(values.name, "--add-config")} "${values.mechanism}=[password=\${PASSWORD:?}]"`,
    act: async (values) => {
      await post("api/users/set", values);
      await refresh();
    },
  });
}

function remove({ name, mechanism }, refresh) {
  confirmAction({
    title: t("users.delete"),
    sentence: t("users.delete.what", { name, mechanism }),
    commandLine: alterCommand(name, ["--delete-config", mechanism]),
    act: async () => {
      await post("api/users/delete", { name, mechanism });
      await refresh();
    },
  });
}
