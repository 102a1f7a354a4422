// Components that several views share: cards, tables, links, node chips, loading states and notifications.

import { h } from "./dom.js";
import { nodeColour } from "./health.js";
import { get, session } from "./server.js";
import { t } from "./texts.js";

/** Returns a card with a title, the controls beside it, and its content. */
export function card(title, controls, ...content) {
  return h("section", { class: "card" }, h("div", { class: "bar" }, h("h2", null, title), h("span", { class: "spacer" }), controls), content);
}

/** Returns the links to the tabs of a page. Each tab is [name, text]. */
export function tabs(place, all, current) {
  return h("nav", { class: "tabs" }, all.map(([name, text]) => h("a", { href: `${place}/${name}`, "aria-current": name === current ? "page" : null }, text)));
}

/** Returns a table. A column is [heading, cell(row), class, sortValue(row)]. On a narrow screen each row becomes a block with labelled values.
 *
 * A column with users' text needs the class `name`, which limits the room that it takes from the other columns.
 * With `order` (see sorting.js), the user can sort by the columns that have a value. `limit` applies after sorting. */
export function table(columns, rows, keyOf = () => null, { order, limit } = {}) {
  const shown = columns.filter(Boolean);
  const sorted = (order ? order.sorted(shown, rows) : rows).slice(0, limit);
  const bounded = (content, kind) => (kind?.split(" ").includes("name") ? h("div", { class: "bounded" }, content) : content);
  return h(
    "div",
    { class: "wide" },
    h(
      "table",
      { class: "grid" },
      h("thead", null, h("tr", null, shown.map(([heading, , kind, value], index) => (order && value ? order.heading(heading, kind, index) : h("th", { class: kind }, heading))))),
      h("tbody", null, sorted.map((row) => h("tr", { key: keyOf(row) }, shown.map(([heading, cell, kind]) => h("td", { class: kind, "data-label": heading || null }, bounded(cell(row), kind)))))),
    ),
  );
}

/** Returns the column with the buttons of each row, unless the console is read-only. */
export function actions(buttons) {
  return !session.readOnly && ["", buttons, "actions"];
}

/** Returns a button for an action that changes the cluster, unless the console is read-only. */
export function action(label, onclick, kind = null) {
  return !session.readOnly && h("button", { key: label, type: "button", class: kind, onclick }, label);
}

export function filterField(value, onInput) {
  return h("input", { key: "filter", type: "search", placeholder: t("shell.filter"), "aria-label": t("shell.filter"), value, oninput: (event) => onInput(event.target.value) });
}

export function contains(text, wanted) {
  return text.toLowerCase().includes(wanted.toLowerCase());
}

export function tag(text, level = "", title = null) {
  return h("span", { class: `tag ${level}`, title }, text);
}

export function figure(name, value, level = "", title = null) {
  return h("div", { title }, h("dt", null, name), h("dd", { class: level }, value));
}

export function empty(...content) {
  return h("p", { class: "empty" }, content);
}

export function loading() {
  return h("p", { class: "empty loading", role: "status" }, h("span", { class: "spinner" }), t("health.asking"));
}

export function failureText(message) {
  return h("p", { class: "failure", role: "alert" }, message);
}

export function topicLink(topic) {
  return h("a", { href: `#/topics/${encodeURIComponent(topic)}` }, topic);
}

export function groupLink(group) {
  return h("a", { href: `#/groups/${encodeURIComponent(group)}` }, group);
}

/** Links to a partition's topic. A long topic name is shortened, but never the partition number. */
export function partitionLink(topic, index) {
  return h("a", { class: "place", href: `#/topics/${encodeURIComponent(topic)}`, title: `${topic}-${index}` }, h("span", null, topic), h("span", null, `-${index}`));
}

/** Shows a node's id in its colour. `how` is lead, insync, out or unknown. */
export function chip(id, how = "lead", title = "") {
  return h("span", { class: `chip ${how}`, style: { "--node": nodeColour(id) }, title: title || t("node.title", { id }) }, id);
}

/** Shows the replicas of a partition as chips. The metadata of an offline partition may still name a leader that is down. */
export function replicaChips({ leader, replicas, replicaStates, state }) {
  const how = (id) => {
    const replicaState = replicaStates[replicas.indexOf(id)];
    return id === leader && replicaState === "insync" && state !== "offline" ? "lead" : replicaState;
  };
  return h("span", { class: "chips" }, replicas.map((id) => chip(id, how(id), t(`legend.${how(id)}`))));
}

/** Loads data from the console, and again at an interval while the page is visible. `draw` is called after each response.
 *
 * `view(render)` shows the loading state, the error or the data. After an error the last data stays, marked as outdated. */
export function polled(path, query, draw, intervalMs) {
  let timer = 0;
  let generation = 0;
  let hasEnded = false;
  const source = {
    data: null,
    failure: "",
    async refresh() {
      clearTimeout(timer);
      generation += 1;
      const own = generation;
      if (!document.hidden || !source.data) {
        const result = await get(path, query).then((data) => ({ data, failure: "" }), (error) => ({ failure: error.message }));
        if (hasEnded || own !== generation) return;
        Object.assign(source, result);
        draw();
      }
      timer = setTimeout(source.refresh, intervalMs);
    },
    end() {
      hasEnded = true;
      clearTimeout(timer);
    },
    view: (render) => dataView(source.data, source.failure, render),
  };
  source.refresh();
  return source;
}

/** Shows the loading state, an error, or the data. Data that could not be refreshed is shown below its error. */
export function dataView(data, failure, render) {
  if (!data) return failure ? failureText(failure) : loading();
  return [h("div", null, failure && failureText(`${failure} ${t("shell.outdated")}`)), h("div", { class: failure ? "outdated" : null }, render(data))];
}

/** Shows a temporary notification in the corner. */
export function note(text, level = "good") {
  const box = document.createElement("p");
  box.className = `note ${level}`;
  box.textContent = text;
  box.onclick = () => box.remove();
  document.getElementById("notes").append(box);
  setTimeout(() => box.remove(), level === "bad" ? 12000 : 4000);
}

/** Runs an action, and shows a notification if it fails. */
export async function attempt(work) {
  try {
    await work();
  } catch (error) {
    note(error.message, "bad");
  }
}
