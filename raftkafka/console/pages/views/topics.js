// The Topics view: the list of topics, and one topic with its partitions, messages and configs.

import { afterFrame, h, show } from "../dom.js";
import { moveLeader } from "../faults.js";
import { partitionsOf } from "../health.js";
import { messages } from "../messages.js";
import { openDialog, chip, command, field, folded, note, tool } from "../parts.js";
import { follow, get, live, post, session } from "../server.js";
import { settings } from "../settings.js";
import { bytes, number, rounded, t } from "../texts.js";

const FIRST_ROWS = 40; // Enough to fill the screen. The remaining rows are added after the first paint.
const TABS = ["partitions", "messages", "settings"];

export function open(root, [name, tab = TABS[0]]) {
  return name ? openOne(root, name, TABS.includes(tab) ? tab : TABS[0]) : openAll(root);
}

/** Returns [name, lag in records] for each group that has committed offsets for a topic. */
function groupsOf(topic) {
  return Object.entries(live.groups || {}).filter(([, group]) => topic in group.lag).map(([name, group]) => [name, group.lag[topic]]);
}

function openAll(root) {
  let text = "";
  let withInternal = false;
  let rows = FIRST_ROWS;
  const draw = () => {
    const all = Object.keys(live.topics || {}).sort();
    const shown = all.filter((name) => name.includes(text) && (withInternal || !name.startsWith("__")));
    show(
      root,
      h(
        "section",
        { class: "card" },
        h(
          "div",
          { class: "bar" },
          h("h2", null, t("topics.name")),
          h("input", { type: "search", placeholder: t("shell.filter"), "aria-label": t("shell.filter"), value: text, oninput: (event) => { text = event.target.value; draw(); } }),
          h("label", null, h("input", { type: "checkbox", checked: withInternal, onchange: (event) => { withInternal = event.target.checked; draw(); } }), " ", t("topics.internal")),
          h("span", { class: "spacer" }),
          !session.readOnly && h("button", { class: "primary", onclick: create }, t("topics.create")),
        ),
        shown.length ? table(shown.slice(0, rows)) : h("p", { class: "empty" }, t(all.length ? "topics.noneMatch" : "overview.noTopics")),
      ),
    );
  };
  const end = follow(["topics", "volumes", "groups"], draw);
  afterFrame(() => {
    rows = Infinity;
    if (root.isConnected) draw();
  });
  return end;
}

function table(names) {
  const head = ["topic", "partitions", "records", "size", "rate", "readers"];
  return h(
    "div",
    { class: "wide" },
    h(
      "table",
      folded(head.length),
      h("thead", null, h("tr", null, head.map((name, index) => h("th", { class: index > 0 && index < 5 ? "number" : null }, t(`topics.${name}`))))),
      h(
        "tbody",
        null,
        names.map((name) => {
          const states = partitionsOf(name);
          const short = states.filter((each) => each.isr.length < each.replicas.length).length;
          const volume = live.volumes?.[name];
          return h(
            "tr",
            { key: name },
            h("td", null, h("a", { href: `#/topics/${encodeURIComponent(name)}` }, name), short > 0 && h("span", { class: "warn" }, " ", t("topics.short", { count: short }))),
            h("td", { class: "number" }, number(states.length)),
            h("td", { class: "number" }, volume ? number(volume.records) : "…"),
            h("td", { class: "number" }, volume ? bytes(volume.bytes) : "…"),
            h("td", { class: "number" }, volume ? rounded(volume.rate) : "…"),
            h("td", null, groupsOf(name).map(([group, lag]) => h("span", { key: group, class: "reader" }, h("a", { href: `#/groups/${encodeURIComponent(group)}` }, group), h("span", { class: lag ? "warn" : "quiet" }, ` ${t("topics.behind", { count: lag })}`)))),
          );
        }),
      ),
    ),
  );
}

function create() {
  openDialog({
    title: t("topics.create"),
    values: { name: "", partitions: "3", replicas: String(Math.min(3, live.nodes?.nodes.length || 1)) },
    button: t("topics.create"),
    describe: (values, change) => [
      field(t("topics.topic"), "name", values, change, { autofocus: true, required: true }),
      field(t("topics.partitions"), "partitions", values, change, { inputmode: "numeric" }),
      field(t("topics.replicas"), "replicas", values, change, { inputmode: "numeric" }),
      command(tool("kafka-topics", "--create", "--topic", values.name || "NAME", "--partitions", values.partitions, "--replication-factor", values.replicas)),
    ],
    act: async (values) => {
      await post("api/topics/create", { name: values.name, partitions: values.partitions, replicationFactor: values.replicas });
      location.hash = `#/topics/${encodeURIComponent(values.name)}`;
    },
  });
}

function openOne(root, name, tab) {
  const place = `#/topics/${encodeURIComponent(name)}`;
  const content = { partitions: () => partitions(name), messages: () => messages(name), settings: () => settings("topic", name) }[tab]();
  const draw = () =>
    show(
      root,
      h(
        "section",
        { class: "card" },
        h(
          "div",
          { class: "bar" },
          h("h2", null, h("a", { href: "#/topics" }, t("topics.name")), " / ", name),
          TABS.map((each) => h("a", { class: "tab", href: `${place}/${each}`, "aria-current": each === tab ? "page" : null }, t(`topics.${each}`))),
          h("span", { class: "spacer" }),
          !session.readOnly && [h("button", { onclick: () => addPartitions(name) }, t("topics.enlarge")), h("button", { onclick: () => remove(name) }, t("topics.delete"))],
        ),
        live.topics && !live.topics[name] ? h("p", { class: "empty" }, t("topics.gone")) : content.view(),
      ),
    );
  content.begin(draw);
  const end = follow(["topics", "groups"], draw);
  return () => {
    end();
    content.end();
  };
}

/** The Partitions tab. It polls offsets and sizes every second. */
function partitions(name) {
  let offsets = {};
  let timer = 0;
  const view = () =>
    h(
      "div",
      { class: "wide" },
      h(
        "table",
        folded(7),
        h("thead", null, h("tr", null, ["partition", "leaderAndReplicas", "epoch", "start", "end", "size"].map((each, index) => h("th", { class: index > 1 ? "number" : null }, t(`topics.${each}`))), h("th", null))),
        h(
          "tbody",
          null,
          partitionsOf(name).map((each) => {
            const known = offsets[each.index];
            const how = (id) => (id === each.leader ? "lead" : each.isr.includes(id) ? "insync" : "out");
            return h(
              "tr",
              { key: each.index },
              h("td", null, each.index),
              h("td", null, each.replicas.map((id) => [chip(id, how(id), t(`legend.${how(id)}`)), " "]), each.leader < 0 && h("span", { class: "bad" }, t("partition.awaits", { nodes: each.awaited.join(", ") }))),
              h("td", { class: "number" }, each.epoch),
              h("td", { class: "number" }, known?.start == null ? "…" : number(known.start)),
              h("td", { class: "number" }, known?.end == null ? "…" : number(known.end)),
              h("td", { class: "number" }, known?.bytes[each.leader] == null ? "…" : bytes(known.bytes[each.leader])),
              h("td", null, !session.readOnly && h("button", { class: "quiet", onclick: () => moveLeader(name, each.index) }, t("lead.move"))),
            );
          }),
        ),
      ),
      h("p", null, command(tool("kafka-topics", "--describe", "--topic", name))),
    );
  return {
    view,
    begin(draw) {
      const poll = async () => {
        offsets = (await get("api/topic", { name }).catch(() => ({ partitions: offsets }))).partitions;
        draw();
        if (timer !== null) timer = setTimeout(poll, 1000);
      };
      poll();
    },
    end() {
      clearTimeout(timer);
      timer = null;
    },
  };
}

function addPartitions(name) {
  const count = partitionsOf(name).length;
  openDialog({
    title: t("topics.enlarge"),
    values: { partitions: String(count + 1) },
    button: t("topics.enlarge"),
    describe: (values, change) => [
      h("p", { class: "quiet" }, t("topics.enlarge.what")),
      field(t("topics.partitions"), "partitions", values, change, { inputmode: "numeric", autofocus: true }),
      command(tool("kafka-topics", "--alter", "--topic", name, "--partitions", values.partitions)),
    ],
    act: (values) => post("api/topics/enlarge", { name, partitions: values.partitions }),
  });
}

function remove(name) {
  openDialog({
    title: t("topics.delete"),
    values: { repeated: "" },
    button: t("topics.delete"),
    dangerous: true,
    describe: (values, change) => [
      h("p", null, t("topics.delete.what", { name })),
      field(t("topics.repeat"), "repeated", values, change, { autofocus: true, autocomplete: "off" }),
      command(tool("kafka-topics", "--delete", "--topic", name)),
    ],
    act: async (values) => {
      await post("api/topics/delete", { name, repeated: values.repeated });
      location.hash = "#/topics";
      note(t("topics.deleted", { name }));
    },
  });
}
