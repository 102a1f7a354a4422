// The Transactions view: open transactions with the consumer groups that they hold back, other transactional ids, and active producers.

import { command, tool } from "../commands.js";
import { h, show } from "../dom.js";
import { card, contains, empty, failureText, filterField, groupLink, partitionLink, polled, table, tag } from "../parts.js";
import { dateTime, duration, exactDuration, known, t } from "../texts.js";

const POLL_INTERVAL_MS = 2000;

export function open(root) {
  let text = "";
  const draw = () => {
    const { data } = source;
    const cards = [
      card(t("transactions.open"), null, source.view(openTransactions)),
      data && card(t("transactions.producers"), filterField(text, (value) => { text = value; draw(); }), producers(data, text)),
      data?.idle.length > 0 && card(t("transactions.idle"), null, idle(data)),
    ];
    show(root, h("div", { class: "cards" }, cards));
  };
  const source = polled("api/transactions", {}, draw, POLL_INTERVAL_MS);
  draw();
  return source.end;
}

function openTransactions({ open: all, now, incomplete }) {
  return [
    incomplete && failureText(t("transactions.incomplete")),
    all.length ? [h("p", { class: "quiet" }, t("transactions.what")), all.map((each) => transaction(each, now))] : !incomplete && empty(t("transactions.none")),
    command(tool("kafka-transactions", "list")),
  ];
}

function transaction(each, now) {
  const columns = [
    [t("topics.partition"), (row) => partitionLink(row.topic, row.partition), "full"],
    [t("transactions.first"), (row) => known(row.first), "number"],
    [t("transactions.held"), (row) => known(row.held), "number"],
    [t("transactions.groups"), (row) => (row.groups.length ? row.groups.map((name) => h("span", { class: "reader" }, groupLink(name))) : known(null)), "full name"],
  ];
  return h(
    "article",
    { key: each.id, class: "transaction" },
    h("div", { class: "bar" }, h("b", { class: "name" }, each.id), tag(each.state, "accent"), tag(t("transactions.age", { age: duration(now - each.since) }), "warn", dateTime(each.since)), h("span", { class: "quiet" }, t("transactions.facts", { timeout: exactDuration(each.timeoutMs), producer: each.producer, epoch: each.epoch }))),
    table(columns, each.partitions),
  );
}

function producers({ producers: all, producerCount, incomplete }, text) {
  const shown = all.filter((each) => contains(`${each.producer} ${each.id ?? ""} ${each.topic}-${each.partition}`, text));
  if (!shown.length) return empty(all.length ? t("shell.noMatch") : incomplete ? t("transactions.incomplete") : t("transactions.noProducers"));
  const columns = [
    [t("topics.partition"), (each) => partitionLink(each.topic, each.partition), "full"],
    [t("transactions.producer"), (each) => each.producer, "number"],
    [t("transactions.epoch"), (each) => each.epoch, "number"],
    [t("transactions.sequence"), (each) => known(each.sequence < 0 ? null : each.sequence), "number"],
    [t("transactions.last"), (each) => dateTime(each.time), "nowrap full"],
    [t("transactions.id"), (each) => [each.id ?? known(null), each.first !== null && tag(t("transactions.openFrom", { offset: each.first }), "warn")], "full name"],
  ];
  return [table(columns, shown, (each) => `${each.producer} ${each.topic}-${each.partition}`), limitNote(all.length, producerCount)];
}

function idle({ idle: all, idleCount }) {
  const columns = [[t("transactions.id"), (each) => each.id, "full name"], [t("transactions.producer"), (each) => each.producer, "number"], [t("groups.state"), (each) => tag(each.state)]];
  return [table(columns, all, (each) => each.id), limitNote(all.length, idleCount)];
}

function limitNote(shown, count) {
  return count > shown && h("p", { class: "quiet" }, t("shell.limited", { shown, count }));
}
