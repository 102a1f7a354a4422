// The Consumer groups view: lag in records and in time, members, and offset resets with a preview.

import { h, show } from "../dom.js";
import { openDialog, command, field, folded, note, tool } from "../parts.js";
import { follow, get, live, post, session } from "../server.js";
import { duration, number, t } from "../texts.js";

const RESETS = ["to-earliest", "to-latest", "to-offset", "shift-by", "to-datetime", "by-duration"];
const WITHOUT_VALUE = RESETS.slice(0, 2);
const EXAMPLES = { "to-offset": "0", "shift-by": "-10", "to-datetime": "2026-01-31T12:00:00.000", "by-duration": "PT10M" };

export function open(root, [name]) {
  return name ? openOne(root, name) : openAll(root);
}

function openAll(root) {
  const draw = () => {
    const groups = Object.entries(live.groups || {}).sort();
    show(
      root,
      h(
        "section",
        { class: "card" },
        h("h2", null, t("groups.name")),
        !groups.length && h("p", { class: "empty" }, live.groups ? t("groups.none") : t("health.asking")),
        groups.length > 0 &&
          h(
            "div",
            { class: "wide" },
            h(
              "table",
              folded(5),
              h("thead", null, h("tr", null, h("th", null, t("groups.group")), h("th", null, t("groups.state")), h("th", null, t("groups.protocol")), h("th", { class: "number" }, t("groups.lag")), h("th", null, t("topics.name")))),
              h("tbody", null, groups.map(([group, { state, protocol, lag }]) => {
                const behind = Object.values(lag).reduce((sum, each) => sum + each, 0);
                return h("tr", { key: group }, h("td", null, h("a", { href: `#/groups/${encodeURIComponent(group)}` }, group)), h("td", null, state), h("td", null, protocol), h("td", { class: `number ${behind ? "warn" : ""}` }, number(behind)), h("td", null, Object.keys(lag).join(", ")));
              })),
            ),
          ),
      ),
    );
  };
  return follow(["groups"], draw);
}

function openOne(root, name) {
  let group = null;
  let failure = "";
  let timer = 0;
  const isShared = () => group.protocol === "share"; // Share groups are reset and deleted with their own tool.
  const draw = () =>
    show(
      root,
      h(
        "section",
        { class: "card" },
        h("div", { class: "bar" }, h("h2", null, h("a", { href: "#/groups" }, t("groups.name")), " / ", name), group && [h("span", { class: "tag" }, group.state), group.assignor && h("span", { class: "tag" }, t("groups.protocolOf", group)), group.epoch !== null && h("span", { class: "tag" }, t("groups.epoch", group))], h("span", { class: "spacer" }), group && !session.readOnly && !isShared() && [h("button", { onclick: () => reset(name, group) }, t("groups.reset")), h("button", { onclick: () => remove(name) }, t("groups.delete"))]),
        failure && h("p", { class: "failure" }, failure),
        group && [partitions(group), h("h3", null, t("groups.members")), members(group), h("p", null, command(tool(isShared() ? "kafka-share-groups" : "kafka-consumer-groups", "--describe", "--group", name)))],
      ),
    );
  const poll = async () => {
    try {
      group = await get("api/group", { name });
      failure = "";
    } catch (error) {
      failure = error.message;
    }
    if (timer === null) return;
    draw();
    timer = setTimeout(poll, 1500);
  };
  draw();
  poll();
  return () => {
    clearTimeout(timer);
    timer = null;
  };
}

function partitions(group) {
  const head = ["partition", "committed", "end", "lag", "late", "member"];
  return h(
    "div",
    { class: "wide" },
    h(
      "table",
      folded(head.length),
      h("thead", null, h("tr", null, head.map((each, index) => h("th", { class: index > 0 && index < 5 ? "number" : null }, t(`groups.${each}`))))),
      h("tbody", null, group.partitions.map((each) =>
        h(
          "tr",
          { key: `${each.topic}-${each.partition}` },
          h("td", null, `${each.topic}-${each.partition}`),
          h("td", { class: "number" }, each.committed === null ? "–" : number(each.committed)),
          h("td", { class: "number" }, each.end === null ? "–" : number(each.end)),
          h("td", { class: `number ${each.lag ? "warn" : ""}` }, each.lag === null ? "–" : number(each.lag)),
          h("td", { class: "number" }, each.since ? duration(Date.now() - each.since) : each.lag === 0 ? duration(0) : "–"),
          h("td", { class: "quiet" }, each.member || t("groups.nobody")),
        ),
      )),
    ),
  );
}

function members(group) {
  if (!group.members.length) return h("p", { class: "empty" }, t("groups.noMembers"));
  return h("div", { class: "wide" }, h("table", folded(4), h("tbody", null, group.members.map((each) => h("tr", { key: each.id }, h("td", null, each.client), h("td", { class: "quiet" }, each.host), h("td", { class: "mono" }, each.id), h("td", null, each.partitions.join(", "), moves(each)))))));
}

/** Shows a member's pending assignments and revocations. With the consumer protocol, a partition is revoked before it is reassigned. */
function moves({ partitions: held, target }) {
  const coming = target.filter((each) => !held.includes(each)).join(", ");
  const going = held.filter((each) => !target.includes(each)).join(", ");
  return [coming && h("p", { class: "quiet" }, t("groups.toGet", { partitions: coming })), going && h("p", { class: "warn" }, t("groups.toGiveUp", { partitions: going }))];
}

function reset(name, group) {
  const topics = [...new Set(group.partitions.map((each) => each.topic))];
  let plan = null;
  const body = (values) => ({ group: name, to: values.to, value: values.value, topic: values.topic });
  const words = (values) => ["--reset-offsets", "--group", name, ...(values.topic ? ["--topic", values.topic] : ["--all-topics"]), `--${values.to}`, ...(WITHOUT_VALUE.includes(values.to) ? [] : [values.value])];
  openDialog({
    title: t("groups.reset"),
    values: { to: "to-earliest", value: "", topic: "", planned: "" },
    button: () => t(plan ? "groups.apply" : "groups.preview"),
    describe: (values, change) => [
      h("label", { class: "field" }, h("span", null, t("groups.to")), h("select", { onchange: (event) => { plan = null; values.value = EXAMPLES[event.target.value] || ""; change("to", event.target.value); } }, RESETS.map((each) => h("option", { value: each, selected: each === values.to }, t(`groups.${each}`))))),
      !WITHOUT_VALUE.includes(values.to) && field(t("settings.value"), "value", values, (key, value) => { plan = null; change(key, value); }),
      h("label", { class: "field" }, h("span", null, t("topics.topic")), h("select", { onchange: (event) => { plan = null; change("topic", event.target.value); } }, h("option", { value: "" }, t("groups.allTopics")), topics.map((each) => h("option", { value: each, selected: each === values.topic }, each)))),
      plan && h("div", { class: "wide" }, h("table", null, h("thead", null, h("tr", null, h("th", null, t("groups.partition")), h("th", { class: "number" }, t("groups.now")), h("th", { class: "number" }, t("groups.then")))), h("tbody", null, plan.map((each) => h("tr", null, h("td", null, `${each.topic}-${each.partition}`), h("td", { class: "number" }, each.from ?? "–"), h("td", { class: "number" }, each.to)))))),
      h("p", { class: "quiet" }, t(plan ? "groups.confirm" : "groups.dryRun")),
      command(tool("kafka-consumer-groups", ...words(values), plan ? "--execute" : "--dry-run")),
    ],
    act: async (values) => {
      if (plan) {
        await post("api/groups/reset", { ...body(values), execute: true });
        note(t("groups.wasReset", { group: name }));
        return true;
      }
      plan = (await post("api/groups/reset", body(values))).plan;
      return false;
    },
  });
}

function remove(name) {
  openDialog({
    title: t("groups.delete"),
    values: {},
    button: t("groups.delete"),
    dangerous: true,
    describe: () => [h("p", null, t("groups.delete.what", { group: name })), command(tool("kafka-consumer-groups", "--delete", "--group", name))],
    act: async () => {
      await post("api/groups/delete", { group: name });
      location.hash = "#/groups";
    },
  });
}
