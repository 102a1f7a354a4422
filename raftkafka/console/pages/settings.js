// The configs of a topic or a broker, with overrides listed first. The cluster validates each change.

import { h } from "./dom.js";
import { openDialog, command, field, tool } from "./parts.js";
import { get, post, session } from "./server.js";
import { t } from "./texts.js";

export function settings(kind, name) {
  let all = null;
  let failure = "";
  let text = "";
  let redraw = () => {};
  const load = async () => {
    try {
      all = await get("api/settings", { kind, name });
      failure = "";
    } catch (error) {
      failure = error.message;
    }
    redraw();
  };
  const change = (setting) =>
    openDialog({
      title: setting.name,
      values: { value: setting.value ?? "" },
      button: t("settings.set"),
      describe: (values, update) => [
        field(t("settings.value"), "value", values, update, { autofocus: true }),
        command(tool("kafka-configs", "--alter", "--entity-type", `${kind}s`, "--entity-name", name, "--add-config", `${setting.name}=${values.value}`)),
      ],
      act: async (values) => {
        await post("api/settings", { kind, name, setting: setting.name, value: values.value });
        await load();
      },
    });
  const reset = async (setting) => {
    await post("api/settings", { kind, name, setting: setting.name, value: null }).catch((error) => (failure = error.message));
    await load();
  };
  const view = () => {
    if (!all) return h("p", { class: failure ? "failure" : "empty" }, failure || t("health.asking"));
    const shown = all.filter((each) => each.name.includes(text)).sort((a, b) => b.own - a.own || (a.name < b.name ? -1 : 1));
    return [
      h("p", { class: "bar" }, h("input", { type: "search", placeholder: t("shell.filter"), "aria-label": t("shell.filter"), value: text, oninput: (event) => { text = event.target.value; redraw(); } }), failure && h("span", { class: "failure" }, failure)),
      h(
        "div",
        { class: "wide" },
        h(
          "table",
          { class: "stacked" },
          h("tbody", null, shown.map((each) =>
            h("tr", { key: each.name }, h("td", { class: "mono" }, each.name), h("td", { class: "value mono" }, each.sensitive ? "•••" : each.value === null ? "" : each.value), h("td", { class: "quiet" }, each.own ? t("settings.own") : each.isDefault ? "" : t("settings.broker")), h("td", { class: "number" }, !session.readOnly && !each.readOnly && [h("button", { class: "quiet", onclick: () => change(each) }, t("settings.change")), each.own && h("button", { class: "quiet", onclick: () => reset(each) }, t("settings.reset"))])),
          )),
        ),
      ),
    ];
  };
  return {
    view,
    begin(draw) {
      redraw = draw;
      load();
    },
    end() {},
  };
}
