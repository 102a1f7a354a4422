// The configs of a topic or a broker, with their descriptions, units and sources. Overrides come first. The cluster validates each change.

import { command, setConfigCommand, tool } from "./commands.js";
import { openDialog } from "./dialogs.js";
import { h } from "./dom.js";
import { action, actions, contains, empty, filterField, polled, table, tag } from "./parts.js";
import { post } from "./server.js";
import { binaryBytes, exactDuration, t } from "./texts.js";

const REFRESH_MS = 10_000;
const SOURCE_ORDER = ["topic", "broker", "cluster", "static", "default", "unknown"];
const TIME_UNITS_MS = { ms: 1, seconds: 1000, secs: 1000, minutes: 60_000, hours: 3_600_000 };
const LONG_MAX = "9223372036854775807";

/** Returns the Configs tab of a topic or a broker. */
export function settings(kind, name, draw) {
  const source = polled("api/settings", { kind, name }, draw, REFRESH_MS);
  let text = "";
  // An empty broker name selects the default of all brokers.
  const entity = (target) => [["--entity-type", `${kind}s`], target ? ["--entity-name", target] : "--entity-default"];
  const apply = async (setting, target, value) => {
    await post("api/settings", { kind, name: target, setting: setting.name, value });
    await source.refresh();
  };
  const edit = (setting) =>
    openDialog({
      title: setting.name,
      values: { value: setting.value ?? "", target: kind === "broker" && setting.source === "cluster" ? "" : name },
      button: t("settings.set"),
      describe: (form) => [
        h("p", { class: "quiet" }, descriptionOf(setting)),
        form.input(t("settings.value"), "value", { autofocus: true, type: setting.sensitive ? "password" : "text" }),
        h("p", { class: "hint" }, withUnit(setting.name, form.values.value)),
        kind === "broker" && form.select(t("settings.scope"), "target", [[name, t("brokers.title", { id: name })], ["", t("settings.allBrokers")]]),
      ],
      equivalent: (values) => !setting.sensitive && setConfigCommand(entity(values.target), setting.name, values.value.trim()),
      // kafka-configs trims a value, so the button does too.
      act: (values) => apply(setting, values.target, setting.sensitive ? values.value : values.value.trim()),
    });
  const reset = (setting) => {
    const target = setting.own ? name : "";
    openDialog({
      title: setting.name,
      button: t("settings.reset"),
      describe: () => h("p", null, t(target ? "settings.reset.what" : "settings.reset.cluster")),
      equivalent: () => tool("kafka-configs", "--alter", ...entity(target), ["--delete-config", setting.name]),
      act: () => apply(setting, target, null),
    });
  };
  const isResettable = (setting) => setting.own || (kind === "broker" && setting.source === "cluster");
  const columns = [
    [t("settings.config"), (each) => [h("span", { class: "mono name" }, each.name), h("p", { class: "hint" }, descriptionOf(each))], "full config"],
    [t("settings.value"), valueOf, "setting"],
    [t("settings.source"), (each) => [tag(t(`settings.source.${each.source}`), isResettable(each) ? "accent" : ""), each.readOnly && h("p", { class: "hint" }, t("settings.readOnly"))]],
    actions((each) => !each.readOnly && [action(t("settings.change"), () => edit(each), "quiet"), isResettable(each) && action(t("settings.reset"), () => reset(each), "quiet")]),
  ];
  const rank = (each) => SOURCE_ORDER.indexOf(each.source) * 2 + Number(each.ignored);
  const view = () =>
    source.view((all) => {
      const shown = all.filter((each) => contains(`${each.name} ${each.description ?? ""}`, text)).sort((a, b) => rank(a) - rank(b));
      return [
        h("div", { class: "bar" }, filterField(text, (value) => { text = value; draw(); })),
        shown.length ? table(columns, shown, (each) => each.name) : empty(t("shell.noMatch")),
        command(tool("kafka-configs", "--describe", "--all", ...entity(name))),
      ];
    });
  return { view, end: source.end };
}

function descriptionOf(setting) {
  return setting.ignored ? t("settings.ignored") : setting.description;
}

function valueOf({ name, value, sensitive, default: byDefault }) {
  if (sensitive) return h("span", { class: "quiet" }, t("settings.hidden"));
  if (!value) return h("span", { class: "quiet" }, value === null ? t("settings.unset") : t("settings.empty"));
  const hints = [withUnit(name, value), byDefault && byDefault !== value && t("settings.default", { value: byDefault })];
  return [h("span", { class: "mono" }, value), hints.filter(Boolean).map((hint) => h("p", { class: "hint" }, hint))];
}

/** Returns a value in a readable unit. By Kafka's convention, the name of a config says which unit it has. */
function withUnit(name, value) {
  if (value === LONG_MAX || (value === "-1" && /(^|^log\.)retention\.(ms|bytes|minutes|hours)$/.test(name))) return t("settings.unlimited");
  if (!/^\d{1,15}$/.test(value)) return "";
  const words = name.split(/[._]/);
  if (/bytes\.per\.second$|throttled\.rate$/.test(name)) return `${binaryBytes(Number(value))}/s`;
  const unit = words.findLast((word) => Object.hasOwn(TIME_UNITS_MS, word));
  if (unit) return exactDuration(Number(value) * TIME_UNITS_MS[unit]);
  return words.includes("bytes") || name.endsWith("buffer.size") ? binaryBytes(Number(value)) : "";
}
