// The Consumer groups view: lag in records and in time, members, and offset resets.

import { command, tool } from "../commands.js";
import { confirmAction } from "../dialogs.js";
import { h, show } from "../dom.js";
import { lagOf, lagView, markersHint, topicsOf } from "../lag.js";
import { resetOffsets } from "../offset_reset.js";
import { action, actions, card, contains, dataView, empty, failureText, filterField, groupLink, partitionLink, polled, table, tag, topicLink } from "../parts.js";
import { follow, live, post } from "../server.js";
import { sorting } from "../sorting.js";
import { duration, known, t } from "../texts.js";

const POLL_INTERVAL_MS = 1500;

export function open(root, [name]) {
  return name ? openOne(root, name) : openAll(root);
}

function stateTag(state) {
  return tag(state, state === "Stable" ? "good" : state === "Empty" ? "" : "warn");
}

function openAll(root) {
  let text = "";
  const order = sorting("groups", () => draw());
  const columns = [
    [t("groups.group"), (each) => groupLink(each.name), "full name", (each) => each.name],
    [t("groups.state"), (each) => stateTag(each.state), null, (each) => each.state],
    [t("groups.protocol"), (each) => each.protocol, null, (each) => each.protocol],
    [t("groups.lag"), (each) => lagView(lagOf(each)), "number", (each) => lagOf(each).value],
    [t("topics.name"), (each) => topicsOf(each).map((topic) => h("span", { class: "reader" }, topicLink(topic))), "full name"],
  ];
  const list = (groups) => {
    const all = Object.entries(groups).sort().map(([name, group]) => ({ name, ...group }));
    const shown = all.filter((each) => contains(each.name, text));
    const nothing = all.length ? empty(t("shell.noMatch")) : !live.groupsIncomplete && empty(t("groups.none"));
    return [h("div", null, live.groupsIncomplete && failureText(t("groups.incomplete"))), shown.length ? table(columns, shown, (each) => each.name, { order }) : nothing, markersHint(shown.map((each) => lagOf(each)))];
  };
  const draw = () => show(root, card(t("groups.name"), filterField(text, (value) => { text = value; draw(); }), dataView(live.groups, live.groupsFailure, list)));
  return follow(["groups", "groupsFailure", "groupsIncomplete"], draw);
}

function openOne(root, name) {
  const order = sorting("group", () => draw());
  const draw = () => {
    const group = source.data;
    const controls = group && !isShared(group) && [action(t("groups.reset"), () => resetOffsets(name, group, source.refresh)), action(t("groups.delete"), () => remove(name))];
    show(root, card([h("a", { href: "#/groups" }, t("groups.name")), " / ", name], controls, source.view(details)));
  };
  const details = (group) => [
    h("div", { class: "bar" }, stateTag(group.state), tag(t("groups.protocolOf", group)), group.assignor && tag(group.assignor), group.epoch !== null && tag(t("groups.epoch", group))),
    group.partitions.length > 0 && partitions(group, order, (only) => resetOffsets(name, group, source.refresh, only)),
    h("h3", null, t("groups.members")),
    members(group),
    command(tool(isShared(group) ? "kafka-share-groups" : "kafka-consumer-groups", "--describe", ["--group", name])),
  ];
  const source = polled("api/group", { name }, draw, POLL_INTERVAL_MS);
  draw();
  return source.end;
}

/** Share groups are reset and deleted with their own tool. */
function isShared(group) {
  return group.protocol === "share";
}

function partitions(group, order, reset) {
  const lateMs = (each) => (each.since > 0 ? Date.now() - each.since : each.lag === 0 || each.onlyMarkers ? 0 : null);
  const lagIn = (each) => ({ value: each.lag, markers: each.onlyMarkers ? each.lag : 0 });
  const columns = [
    [t("topics.partition"), (each) => partitionLink(each.topic, each.partition), "full", (each) => `${each.topic} ${each.partition}`],
    [t("groups.committed"), (each) => known(each.committed), "number", (each) => each.committed],
    [t("topics.end"), (each) => known(each.end), "number", (each) => each.end],
    [t("groups.lag"), (each) => lagView(lagIn(each)), "number", (each) => each.lag],
    [t("groups.late"), (each) => known(lateMs(each), duration), "number", lateMs],
    [t("groups.member"), (each) => h("span", { class: "quiet" }, each.member || t("groups.nobody")), "name"],
    !isShared(group) && actions((each) => action(t("groups.resetOne"), () => reset(each), "quiet")),
  ];
  return [table(columns, group.partitions, (each) => `${each.topic}-${each.partition}`, { order }), markersHint(group.partitions.map(lagIn))];
}

function members(group) {
  if (!group.members.length) return empty(t("groups.noMembers"));
  const columns = [
    [t("groups.member"), (each) => h("span", { class: "mono" }, each.id), "full name"],
    [t("quotas.entity.client-id"), (each) => each.client, "name"],
    [t("acls.host"), (each) => each.host],
    [t("topics.partitions"), (each) => [each.partitions.join(", "), moves(each)], "full name"],
  ];
  return table(columns, group.members, (each) => each.id);
}

/** Shows a member's pending assignments and revocations. With the consumer protocol, a partition is revoked before it is reassigned. */
function moves({ partitions: held, target }) {
  const coming = target.filter((each) => !held.includes(each)).join(", ");
  const going = held.filter((each) => !target.includes(each)).join(", ");
  return [coming && h("p", { class: "hint" }, t("groups.toGet", { partitions: coming })), going && h("p", { class: "hint warn" }, t("groups.toGiveUp", { partitions: going }))];
}

function remove(name) {
  confirmAction({
    title: t("groups.delete"),
    sentence: t("groups.delete.what", { group: name }),
    commandLine: tool("kafka-consumer-groups", "--delete", ["--group", name]),
    act: async () => {
      await post("api/groups/delete", { group: name });
      location.hash = "#/groups";
    },
  });
}
