"use strict";
// Works out what the producers and consumers of a partition know at one time. It reads their messages, which real clusters also report.

const STARTS_SOON_US = 200_000;
const SILENT_US = 10e6;

/** Returns the producers and consumers that use a partition: [{name, isProducer, messages, events}], each list in time order. */
function clientsOf(subject) {
  model.clientsBySubject ??= new Map();
  if (model.clientsBySubject.has(subject)) return model.clientsBySubject.get(subject);
  const found = new Map();
  const client = (name, isProducer) => {
    const key = `${isProducer} ${name}`;
    if (!found.has(key)) found.set(key, { name, isProducer, messages: [], events: [] });
    return found.get(key);
  };
  trace.messages.forEach((row, index) => {
    const kind = trace.kinds[row[4]];
    if ((kind !== "produce" && kind !== "consume") || !trace.texts[row[7]].includes(`${subject} `)) return;
    const message = model.message(index);
    const part = partAbout(message.text, subject);
    const known = message.isResponse ? message.arrives : message.at;
    if (part !== null && known >= 0) client(message.isResponse ? message.to : message.from, kind === "produce").messages.push({ ...message, part, known });
  });
  for (const event of model.events) {
    if (event.what === "failed" && event.text.startsWith(`send ${subject} `)) client(event.who, true).events.push(event);
    else if (model.roleOf(event.who) === "group" && /^(assign|commit|crash|clos|leave|start)/.test(event.text)) client(event.who, false).events.push(event);
  }
  const clients = [...found.values()].filter(({ name }) => !model.nodeIndex.has(name));
  for (const each of clients) each.messages.sort((a, b) => a.known - b.known);
  clients.sort((a, b) => b.isProducer - a.isProducer || a.name.localeCompare(b.name, "en", { numeric: true }));
  model.clientsBySubject.set(subject, clients);
  return clients;
}

/** Returns the clients of a partition at a time: [{name, isProducer, lines}]. A line is [text, "good" | "bad" | ""]. */
function clientsAt(subject, at) {
  return clientsOf(subject).flatMap(({ name, isProducer, messages, events }) => {
    const seen = messages.slice(0, lowerBound(messages.length, (place) => messages[place].known, at + 1)).filter(accountedFor(subject, at));
    if (model.isSampled && !(at - seen.at(-1)?.known < SILENT_US)) return []; // A real client that has been silent for this long has probably exited.
    const first = Math.min(messages[0]?.known ?? Infinity, events[0]?.at ?? Infinity);
    if (!isProducer && first > at + STARTS_SOON_US) return []; // For example, the consumer that reads the log back at the end of a run.
    const happened = events.filter((event) => event.at <= at);
    return [{ name, isProducer, lines: isProducer ? producerLines(seen, happened) : consumerLines(subject, seen, happened) }];
  });
}

function producerLines(messages, failures) {
  const request = messages.findLast((message) => !message.isResponse);
  const response = messages.findLast((message) => message.isResponse);
  const acknowledged = messages.findLast((message) => message.isResponse && message.part.startsWith("at "));
  const acks = /^acks (-?\d+)/.exec(request?.text)?.[1].replace("-1", "all");
  const last = messages.at(-1);
  const failure = failures.at(-1);
  let status = [acks ? `acks=${acks}` : "", ""];
  if (failure && failure.at >= (last?.known ?? 0)) status = [/ (?:fail|info) (.+)$/.exec(failure.text)?.[1] ?? t("client.failed"), "bad"];
  else if (response !== acknowledged) status = [response.part, "bad"];
  else if (request && last === request && acks !== "0" && !model.isSampled) status = [t("client.waiting", { acks }), ""];
  return [acknowledged ? [acknowledgedText(messages, acknowledged), "good"] : [t("client.nothing"), ""], status];
}

/** A response has only the first offset of a batch. The last one is known if exactly one request was waiting for the response. */
function acknowledgedText(messages, response) {
  const first = Number(response.part.slice("at ".length));
  const index = messages.lastIndexOf(response);
  const [earlier, request] = [messages[index - 2], messages[index - 1]];
  const isOnlyRequest = request && !request.isResponse && (earlier?.isResponse ?? true) && !model.isSampled;
  const count = (isOnlyRequest && Number.parseInt(request.part, 10)) || 1;
  return t("client.acknowledged", { offsets: offsetsText(first, first + count - 1) });
}

function consumerLines(subject, messages, events) {
  const fetched = messages.findLast((message) => /^(from \d+|\d+\.\.\d+)/.test(message.part));
  const [, from, last] = /^from (\d+)|^\d+\.\.(\d+)/.exec(fetched?.part) ?? [];
  const position = fetched ? t("client.position", { offset: from ?? Number(last) + 1 }) : t("client.unread");
  if (!events.length) return [[position, ""]];
  const change = events.findLast((event) => !event.text.startsWith("commit"));
  if (/^(crash|clos|leave)/.test(change?.text)) return [[t("client.exited"), "bad"]];
  const partitions = (change?.text.startsWith("assign") && change.text.match(/\S+-\d+/g)) || [];
  const commit = events.findLast((event) => event.text.startsWith("commit ") && event.text.includes(` ${subject}=`) && event.text.endsWith(" ok"));
  const committed = commit ? `, ${t("client.committed", { offset: Number.parseInt(commit.text.split(` ${subject}=`)[1], 10) })}` : "";
  return [[partitions.join(", ") || t("client.unassigned"), ""], [partitions.includes(subject) ? position + committed : "", ""]];
}
