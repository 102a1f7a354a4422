// The Topics view: the list of topics, and one topic with its partitions, messages and configs.

import { command, topicCommand } from "../commands.js";
import { afterFrame, h, show } from "../dom.js";
import { PARTITION_LEVELS, hasMetadata, isInternal, partitionsOf, topicExists } from "../health.js";
import { lagOf, lagView, markersHint, topicsOf } from "../lag.js";
import { messages } from "../messages.js";
import { action, actions, card, contains, empty, failureText, filterField, groupLink, loading, polled, replicaChips, table, tabs, tag, topicLink } from "../parts.js";
import { follow, live } from "../server.js";
import { settings } from "../settings.js";
import { sorting } from "../sorting.js";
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
  const order = sorting("topics", () => draw());
  const draw = () => {
    const all = Object.keys(live.topics || {}).filter((name) => withInternal || !isInternal(name)).sort();
    const shown = all.filter((name) => contains(name, text));
    const controls = [
      h("label", { class: "check" }, h("input", { type: "checkbox", checked: withInternal, onchange: (event) => { withInternal = event.target.checked; draw(); } }), t("topics.internal")),
      filterField(text, (value) => { text = value; draw(); }),
      action(t("topics.create"), createTopic, "primary"),
    ];
    show(root, card(t("topics.name"), controls, !live.topics ? loading() : shown.length ? [topicTable(shown, { order, limit: rows }), h("p", { class: "hint" }, t("topics.counted"), live.groupsIncomplete && ` ${t("groups.incomplete")}`)] : empty(all.length ? t("shell.noMatch") : hasMetadata() ? t("overview.noTopics") : t("health.noMetadata"))));
  };
  const end = follow(["nodes", "topics", "volumes", "groups", "groupsFailure", "groupsIncomplete"], draw);
  afterFrame(() => {
    rows = Infinity;
    if (root.isConnected) draw();
  });
  return end;
}

function topicTable(names, options) {
  const readers = readersByTopic();
  const rows = names.map((name) => ({ name, all: partitionsOf(name), volume: Object.hasOwn(live.volumes || {}, name) ? live.volumes[name] : null, readers: readers.get(name) ?? [] }));
  const replicas = ({ all }) => Math.max(...all.map((each) => each.replicas.length));
  const maxLag = (row) => ({ value: row.readers[0]?.value, markers: row.readers[0]?.markers, isIncomplete: live.groupsIncomplete || row.readers.some((each) => each.isIncomplete) });
  const list = table(
    [
      [t("topics.topic"), ({ name, all }) => [topicLink(name), stateTags(all)], "full name", ({ name }) => name],
      [t("topics.partitions"), ({ all }) => number(all.length), "number", ({ all }) => all.length],
      [t("reassign.replicas"), (row) => number(replicas(row)), "number", replicas],
      [t("topics.records"), ({ volume }) => atLeast(volume?.records, volume?.unavailable), "number", ({ volume }) => volume?.records],
      [t("topics.size"), ({ volume }) => atLeast(volume?.bytes, volume?.unmeasuredReplicas, bytes), "number", ({ volume }) => volume?.bytes],
      [t("topics.rate"), ({ volume }) => atLeast(volume?.rate, volume?.unavailable, rounded), "number", ({ volume }) => volume?.rate],
      [t("topics.maxLag"), (row) => lagView(maxLag(row)), "number", (row) => maxLag(row).value],
      [t("topics.readers"), (row) => row.readers.map(reader), "full name"],
    ],
    rows,
    (each) => each.name,
    options,
  );
  return [list, markersHint(rows.flatMap((row) => row.readers))];
}

/** Returns a tag for each unhealthy state that these partitions are in. */
function stateTags(all) {
  return Object.entries(PARTITION_LEVELS).map(([state, level]) => {
    const count = all.filter((each) => each.state === state).length;
    return count > 0 && tag(`${t(`partition.state.${state}`)}: ${number(count)}`, level);
  });
}

/** Returns the groups that have committed offsets for each topic, the one with the largest lag first. */
function readersByTopic() {
  const found = new Map();
  for (const [name, group] of Object.entries(live.groups || {})) {
    for (const topic of topicsOf(group)) {
      if (!found.has(topic)) found.set(topic, []);
      found.get(topic).push({ name, ...(live.groupsFailure ? {} : lagOf(group, [topic])) });
    }
  }
  for (const readers of found.values()) readers.sort((a, b) => (b.value ?? -1) - (a.value ?? -1) || (a.markers ?? 0) - (b.markers ?? 0));
  return found;
}

function reader({ name, ...lag }) {
  return h("span", { key: name, class: "reader" }, groupLink(name), h("span", { class: "quiet" }, " ", lagView(lag, (count) => t("topics.behind", { count }))));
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
  const inSyncCount = ({ replicaStates }) => (replicaStates.includes("unknown") ? null : replicaStates.filter((each) => each === "insync").length);
  const buttons = (each) => [
    action(t("lead.move"), () => moveLeader(each), "quiet"),
    each.reassignment ? action(t("reassign.cancel"), () => cancelReassignment(each, source.refresh), "quiet") : action(t("reassign.do"), () => reassign(each, source.refresh), "quiet"),
  ];
  const columns = [
    [t("topics.partition"), (each) => each.index],
    [t("reassign.replicas"), replicaChips],
    [t("groups.state"), state],
    [t("topics.isr"), (each) => `${known(inSyncCount(each))} / ${known(each.minIsr)}`, "number"],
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
