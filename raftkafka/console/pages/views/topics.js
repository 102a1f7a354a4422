// The Topics view: the list of topics, and one topic with its partitions, messages and configs.

import { command, topicCommand } from "../commands.js";
import { afterFrame, h, show } from "../dom.js";
import { PARTITION_LEVELS, hasMetadata, isInternal, partitionsOf, topicExists } from "../health.js";
import { lagOf, topicsOf } from "../lag.js";
import { messages } from "../messages.js";
import { action, actions, card, contains, empty, failureText, filterField, groupLink, loading, polled, replicaChips, table, tabs, tag, topicLink } from "../parts.js";
import { follow, live } from "../server.js";
import { settings } from "../settings.js";
import { atLeast, bytes, known, listed, number, rounded, t } from "../texts.js";
import { addPartitions, cancelReassignment, createTopic, deleteRecords, deleteTopic, moveLeader, reassign } from "../topic_dialogs.js";

const FIRST_ROWS = 40; // Enough to fill the screen. The remaining rows are added after the first paint.
const TABS = { partitions, messages, settings: (name, draw) => settings("topic", name, draw) };
const OFFSETS_INTERVAL_MS = 1000;

export function open(root, [name, tab]) {
  return name ? openOne(root, name, Object.hasOwn(TABS, tab) ? tab : "partitions") : openAll(root);
}

function openAll(root) {
  let text = "";
  let withInternal = false;
  let rows = FIRST_ROWS;
  const draw = () => {
    const all = Object.keys(live.topics || {}).filter((name) => withInternal || !isInternal(name)).sort();
    const shown = all.filter((name) => contains(name, text));
    const controls = [
      h("label", { class: "check" }, h("input", { type: "checkbox", checked: withInternal, onchange: (event) => { withInternal = event.target.checked; draw(); } }), t("topics.internal")),
      filterField(text, (value) => { text = value; draw(); }),
      action(t("topics.create"), createTopic, "primary"),
    ];
    show(root, card(t("topics.name"), controls, !live.topics ? loading() : shown.length ? [topicTable(shown.slice(0, rows)), h("p", { class: "hint" }, t("topics.counted"), live.groupsIncomplete && ` ${t("groups.incomplete")}`)] : empty(all.length ? t("shell.noMatch") : hasMetadata() ? t("overview.noTopics") : t("health.noMetadata"))));
  };
  const end = follow(["nodes", "topics", "volumes", "groups", "groupsFailure", "groupsIncomplete"], draw);
  afterFrame(() => {
    rows = Infinity;
    if (root.isConnected) draw();
  });
  return end;
}

function topicTable(names) {
  const rows = names.map((name) => ({ name, all: partitionsOf(name), volume: Object.hasOwn(live.volumes || {}, name) ? live.volumes[name] : null }));
  return table(
    [
      [t("topics.topic"), ({ name, all }) => [topicLink(name), stateTags(all)], "full name"],
      [t("topics.partitions"), ({ all }) => number(all.length), "number"],
      [t("reassign.replicas"), ({ all }) => number(Math.max(...all.map((each) => each.replicas.length))), "number"],
      [t("topics.records"), ({ volume }) => atLeast(volume?.records, volume?.unavailable), "number"],
      [t("topics.size"), ({ volume }) => atLeast(volume?.bytes, volume?.unmeasuredReplicas, bytes), "number"],
      [t("topics.rate"), ({ volume }) => atLeast(volume?.rate, volume?.unavailable, rounded), "number"],
      [t("topics.readers"), ({ name }) => readersOf(name), "full name"],
    ],
    rows,
    (each) => each.name,
  );
}

/** Returns a tag for each unhealthy state that these partitions are in. */
function stateTags(all) {
  return Object.entries(PARTITION_LEVELS).map(([state, level]) => {
    const count = all.filter((each) => each.state === state).length;
    return count > 0 && tag(`${t(`partition.state.${state}`)}: ${number(count)}`, level);
  });
}

/** Shows the groups that have committed offsets for a topic, with their lag. */
function readersOf(topic) {
  const groups = Object.entries(live.groups || {}).filter(([, group]) => topicsOf(group).includes(topic));
  return groups.map(([name, group]) => {
    const { value, isIncomplete } = live.groupsFailure ? {} : lagOf(group, [topic]);
    return h("span", { key: name, class: "reader" }, groupLink(name), h("span", { class: value ? "warn" : "quiet" }, ` ${t("topics.behind", { count: atLeast(value, isIncomplete) })}`));
  });
}

function openOne(root, name, tab) {
  const draw = () => {
    const controls = topicExists(name) && [action(t("topics.enlarge"), () => addPartitions(name)), action(t("records.delete"), () => deleteRecords(name, () => content.refresh?.())), action(t("topics.delete"), () => deleteTopic(name))];
    const links = tabs(`#/topics/${encodeURIComponent(name)}`, [["partitions", t("topics.partitions")], ["messages", t("topics.messages")], ["settings", t("topics.settings")]], tab);
    show(root, card([h("a", { href: "#/topics" }, t("topics.name")), " / ", name], controls, links, !live.topics ? loading() : topicExists(name) ? content.view() : empty(hasMetadata() ? t("topics.gone") : t("health.noMetadata"))));
  };
  const content = TABS[tab](name, draw);
  const end = follow(["nodes", "topics"], draw);
  return () => {
    end();
    content.end();
  };
}

/** The Partitions tab. Leaders and replicas come from the live state, so they are current even when the offsets cannot be requested. */
function partitions(name, draw) {
  const source = polled("api/topic", { name }, draw, OFFSETS_INTERVAL_MS);
  const state = (each) => [
    tag(t(`partition.state.${each.state}`), PARTITION_LEVELS[each.state] || "good"),
    each.reassignment && tag(t("reassign.running"), "accent"),
    each.awaited.length > 0 && h("p", { class: "hint" }, t("partition.awaits", { nodes: listed(each.awaited) })),
  ];
  const buttons = (each) => [
    action(t("lead.move"), () => moveLeader(each), "quiet"),
    each.reassignment ? action(t("reassign.cancel"), () => cancelReassignment(each, source.refresh), "quiet") : action(t("reassign.do"), () => reassign(each, source.refresh), "quiet"),
  ];
  const columns = [
    [t("topics.partition"), (each) => each.index],
    [t("reassign.replicas"), replicaChips],
    [t("groups.state"), state],
    [t("topics.isr"), (each) => `${each.isr.length} / ${known(each.minIsr)}`, "number"],
    [t("topics.epoch"), (each) => each.epoch, "number"],
    [t("topics.start"), (each) => known(each.start), "number"],
    [t("topics.end"), (each) => known(each.end), "number"],
    [t("topics.size"), (each) => known(each.bytes?.[each.leader], bytes), "number"],
    actions(buttons),
  ];
  const view = () => [
    h("div", null, source.failure && failureText(source.failure)),
    table(columns, partitionsOf(name).map((each) => ({ ...each, ...(source.failure ? {} : source.data?.partitions[each.index]) })), (each) => each.index),
    command(topicCommand("--describe", name)),
  ];
  return { view, end: source.end, refresh: source.refresh };
}
