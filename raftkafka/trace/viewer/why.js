"use strict";
// What led to an event: from machine to machine, back to a fault or to the beginning.

const LONGEST_CHAIN = 12;
const STEP_US = 12_000; // What a message brings is written to a disk before it shows: so late may the event be.
const MEMORY_US = 4_000_000; // Something older is no cause of its own.
const BRINGS = { // Which messages bring what an event is about.
  election: ["raft"], leader: ["raft", "control"], broker: ["control", "raft"], isr: ["control", "raft"], topic: ["control", "client"], hw: ["fetch", "produce"],
  log: ["fetch", "raft"], client: ["produce", "consume", "group", "client"], failed: ["produce", "consume", "group", "client"], group: ["group", "fetch"],
};

const TELLING = ["leader", "isr", "log", "election", "machine", "fault"];

/** What happens, and who has done what before: the latest of these is the cause. `me` is the machine itself, `*` any one; a name in braces
 * stands for the same on both sides, `{where}` for a log, and `{}` for anything. `gone n1`: whatever took that node away; `fault`: what was
 * done to the machine; `healed`: the end of that. */
const CAUSES = `
times out waiting for leader n{x} in epoch {} < gone n{x}
detects that leader n{x} of epoch {} is down < gone n{x}
starts a pre-vote in epoch {} < me times out waiting for leader {}
starts a pre-vote in epoch {} < me detects that leader {} is down
starts a pre-vote in epoch {} < me resigns in epoch {}
starts a pre-vote in epoch {} < me starts with epoch {}
starts with epoch {}, {} < me starts
grants a pre-vote to n{x} in epoch {} < n{x} starts a pre-vote in epoch {}
starts an election in epoch {} < me starts a pre-vote in epoch {}
starts an election in epoch {} < me receives TimeoutNow from {} in epoch {}
epoch {} → {e}: node {x} asks for votes < n{x} starts an election in epoch {e}
epoch {} → {e}: node {x} has a higher epoch < n{x} {} epoch {e}{}
votes for n{x} in epoch {e} < n{x} starts an election in epoch {e}
rejects the vote request of n{x} in epoch {e}: {} < n{x} starts an election in epoch {e}
LEADS the quorum in epoch {e} from offset {} < * votes for {me} in epoch {e}
follows n{x} in epoch {e} < n{x} LEADS the quorum in epoch {e} {}
follows n{x} in epoch {e} < healed
receives TimeoutNow from n{x} in epoch {e} < n{x} transfers the leadership of epoch {e} to {me}
resigns in epoch {}: a majority is not responding < * begins: {}
resigns in epoch {}: node {x} asks for votes < n{x} starts an election in epoch {}
resigns in epoch {}: another node is the leader of a higher epoch < * LEADS the quorum in epoch {}
is not elected in epoch {}: {} < me starts a{} in epoch {}
withdraws in favour of n{x} in epoch {} < n{x} starts a{} in epoch {}
truncates its log from {} < me follows n{} in epoch {}
n{x} has a different directory id {} < n{x} has an empty disk
n{x} has a different directory id {} < n{x} starts
voter set is now {} < me n{} has a different directory id {}
voter set is now {} < * asks for a vote: {}
voter set is now {} < me starts with epoch {}
asks for a vote: {} < me starts
is the active controller in epoch {e}, {} < me LEADS the quorum in epoch {e} {}
is no longer the active controller, {} < me resigns in epoch {}
controller bootstraps the cluster < me is the active controller in epoch {}
controller registers n{x}, {} < n{x} starts
is registered with broker epoch {} < * controller registers {me}, {}
controller unfences n{x} < n{x} is registered with broker epoch {}
is unfenced, {} < * controller unfences {me}
controller FENCES n{x}: it shut down < n{x} receives SIGTERM
controller FENCES n{x}: {} < gone n{x}
is FENCED, {} < * controller FENCES {me}: {}
begins a controlled shutdown, {} < me receives SIGTERM
controller allows n{x} to shut down < n{x} begins a controlled shutdown, {}
controller elects n{x} < me controller FENCES {}
controller elects n{x} < me controller allows {} to shut down
controller elects n{x} < me controller unfences {}
controller moves leadership {} < me controller FENCES {}
controller moves leadership {} < me controller allows {} to shut down
controller moves leadership {} → n{x}, epoch {}: {} is the preferred leader and is in sync < * controller expands isr {}
has no leader < * controller FENCES {}
has no leader < * controller allows {} to shut down
LEADS in epoch {e} from offset {} < * controller elects {me}
LEADS in epoch {e} from offset {} < * controller moves leadership {} → {me}, epoch {e}: {}
LEADS in epoch 0 from offset {} < * controller creates {}
follows n{x} in epoch {e}, log ends at {} < * controller elects n{x}
follows n{x} in epoch {e}, log ends at {} < * controller moves leadership {} → n{x}, epoch {e}: {}
follows n{x} in epoch {e}, log ends at {} < me is registered with broker epoch {}
follows n{x} in epoch {e}, log ends at {} < healed
follows n{x} in epoch 0, log ends at {} < * controller creates {}
controller shrinks isr {a} → {b}, elr {} < * proposes isr {a} → {b}, epoch {}
controller shrinks isr {} < me controller FENCES {}
controller shrinks isr {} < me controller allows {} to shut down
controller expands isr {a} → {b}, elr {} < * proposes isr {a} → {b}, epoch {}
isr is now {b} < * controller {} isr {} → {b}, elr {}
isr change to {b} is rejected: {} < me proposes isr {} → {b}, epoch {}
log truncated from {} < me follows n{} in epoch {}, log ends at {}
log truncated from {} < me starts
log truncated: {} < me follows n{} in epoch {}, log ends at {}
is killed < fault
loses power < fault
is paused < fault
resumes < healed
has an empty disk < fault
receives SIGTERM < fault
process ends: {} < fault
connection {} is reset after the network partition < * ends: {}
stopped cleanly < me receives SIGTERM
starts < healed
starts < me stopped cleanly
send {where} {} ok < * hw {}
poll {where} {} ok < * hw {}
peer restarted: node {x} < n{x} starts
assign {} in generation {g} ok < * {} group generation: generation {g} {}
commit {} < me assign {}
committed {} < me assign {}
{g} group generation: {} < me {g} group rebalancing: {}
`.trim().split("\n").map((line) => line.split(" < "));

/** The causes of an event, the nearest first: {event}, {message}, or {outage: [from, to, state], who}. */
function causesOf(event) {
  const chain = [];
  const seen = new Set([event.index]);
  for (let current = event; current && chain.length < LONGEST_CHAIN; ) {
    const found = causeOf(current).filter((each) => !each.event || !seen.has(each.event.index));
    chain.push(...found);
    current = found.at(-1)?.event;
    if (current) seen.add(current.index);
  }
  return chain;
}

function causeOf(event) {
  if (event.what === "VIOLATION") return whatBroke(event);
  if (event.what === "fault") return [];
  return knownCause(event) || broughtBy(event) || [];
}

/** What the table says, with the message by which it was heard of. */
function knownCause(event) {
  let best = null;
  for (const [effect, cause] of CAUSES) {
    const values = reading(effect, { me: event.who })(event.text);
    if (!values) continue;
    const [, who, what] = /^(\S+) ?(.*)$/.exec(cause);
    if (who === "gone") return tookAway(named(what, values), event);
    const found = who === "fault" || who === "healed" ? faultOf(event, who === "healed" ? "begins" : "ends") : last(event, doing(event, named(who, values), what, values), MEMORY_US);
    if (found && (!best || found.index > best.index)) best = found;
  }
  if (!best) return changedMember(event);
  const message = best.who !== event.who && messageBetween(best, event);
  return message ? [{ message }, { event: best }] : one(best);
}

/** Whether somebody's doing is what a cause of the table says, of the same log. */
function doing(event, who, what, values) {
  const says = reading(what, values);
  return (other) => {
    const where = values.where ?? (other.where && event.where);
    return (who === "*" || other.who === who) && (!where || other.where === where) && says(other.text) !== null;
  };
}

/** `me`, or `n{x}` with what `x` stands for. */
function named(who, values) {
  return who === "me" ? values.me : who.replace(/\{(\w+)\}/g, (_, name) => values[name]);
}

/** Reads a text as a pattern of the table has it: what the names stand for, or null. Those that are known must be the same. */
function reading(pattern, known) {
  const names = [];
  const parts = pattern.split(/(\{\w*\})/).map((part) => {
    const name = /^\{(\w*)\}$/.exec(part)?.[1];
    if (name === undefined) return quoted(part);
    if (name in known) return quoted(known[name]);
    if (name) names.push(name);
    return name ? "(\\S+?)" : ".*";
  });
  const whole = new RegExp(`^${parts.join("")}$`);
  return (text) => {
    const found = whole.exec(text);
    return found && { ...known, ...Object.fromEntries(names.map((name, index) => [name, found[index + 1]])) };
  };
}

function quoted(text) {
  return text.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
}

function one(event) {
  return event ? [{ event }] : [];
}

/** The last event before another one, or at its time, that fits. */
function last(event, fitting, within) {
  const after = lowerBound(model.events.length, (place) => model.events[place].at, event.at + 1);
  for (let index = after - 1; index >= 0 && model.events[index].at > event.at - within; index--) {
    if (index !== event.index && fitting(model.events[index])) return model.events[index];
  }
  return null;
}

/** What a violation came of: what happened at that moment to the log or the machine that it names; else the message of the decisive moment,
 * and the last thing that had happened to the log. */
function whatBroke(violation) {
  const at = film.moment ? film.moment.at : violation.at;
  const names = (name) => name && new RegExp(`(^|[^\\w-])${quoted(name)}([^\\w-]|$)`).test(violation.text);
  const before = { index: violation.index, at };
  const then = at === violation.at && last(before, (event) => event.what !== "fault" && (names(event.where) || names(event.who)), 1);
  if (then) return one(then);
  const isTelling = (event) => TELLING.includes(event.what);
  const subject = model.subjects.find(names);
  const event = last(before, (other) => isTelling(other) && other.where === subject, MEMORY_US) || last(before, isTelling, model.end);
  const index = at < violation.at ? film.messages.findIndex((row) => row[1] === at) : -1;
  return index < 0 ? one(event) : [{ message: model.message(index) }, ...one(event)];
}

/** The last thing done to a machine, or to all, that is not of the other kind: a fault `begins` or `ends`, or everything heals. */
function faultOf(event, otherKind) {
  return last(event, (other) => other.what === "fault" && (other.who === event.who || !model.nodeIndex.has(other.who)) && !other.text.startsWith(otherKind), model.end);
}

/** Who has left the ISR, or come back to it: what took it away, or since when it follows. */
function changedMember(event) {
  const isr = /^proposes isr ([\d,]+) → ([\d,]+)/.exec(event.text);
  if (!isr) return null;
  const [before, after] = isr.slice(1).map((ids) => ids.split(","));
  const gone = before.find((id) => !after.includes(id));
  if (gone) return tookAway(`n${gone}`, event);
  const come = after.find((id) => !before.includes(id));
  const isBack = (other) => other.who === `n${come}` && (other.where === event.where ? /^follows/ : /^ends/).test(other.text);
  return one(last(event, isBack, MEMORY_US));
}

/** Why somebody hears nothing of a node: what happened to its machine, or between the two. */
function tookAway(who, event) {
  const machine = last(event, (other) => other.what === "machine" && other.who === who && !/^(starts|resumes|connection)/.test(other.text), MEMORY_US);
  const fault = film.faults.findLast?.(([from, to, machines]) => from <= event.at && to > event.at - MEMORY_US && (machines.includes(who) || machines.includes(event.who)));
  const begun = fault && model.events.find((other) => other.what === "fault" && other.at === fault[0]);
  if (machine && (!begun || machine.at >= begun.at)) return [{ event: machine }];
  if (begun) return [{ event: begun }];
  const outage = (model.outagesOf.get(who) || []).findLast?.(([from, to]) => from <= event.at && to > event.at - MEMORY_US && from > model.begin);
  return outage ? [{ outage, who }] : [];
}

/** The message by which one heard of what the other had done: that at which it happened, or the first one behind the cause. */
function messageBetween(cause, event) {
  const kinds = BRINGS[event.what] || [];
  let found = null;
  model.eachMessage(cause.at, event.at, (index) => {
    const [sent, arrived, from, to, kind, flags] = film.messages[index];
    if (sent < cause.at || arrived < 0 || arrived > event.at || film.lanes[from] !== cause.who || film.lanes[to] !== event.who) return;
    if (kinds.includes(film.kinds[kind]) && (found === null || (arrived === event.at && !(flags & 2)))) found = index;
  });
  return found === null ? null : model.message(found);
}

/** The message that brought it, and what its sender had done. */
function broughtBy(event) {
  const kinds = BRINGS[event.what];
  if (!kinds) return null;
  let best = null;
  model.eachMessage(event.at - STEP_US, event.at, (index) => {
    const [sent, arrived, , to, kind, flags] = film.messages[index];
    if (film.lanes[to] !== event.who || arrived > event.at || arrived < event.at - STEP_US || !kinds.includes(film.kinds[kind])) return;
    const rank = (arrived === event.at ? 4 : 0) + (flags & 2 ? 0 : 2) + (film.kinds[kind] === kinds[0] ? 1 : 0);
    if (!best || rank > best.rank || (rank === best.rank && arrived >= best.arrived)) best = { index, rank, arrived, sent };
  });
  if (!best) return null;
  const message = model.message(best.index);
  const [, api, client] = /^(\w+) of (\S+)$/.exec(message.name === "Forward" ? message.text : "") || [];
  if (client) return [{ message }, ...asked((other) => other.from === client && other.name === api, message.at)];
  if (event.what === "hw") return [{ message }, ...asked((other) => other.name === "Produce" && other.to === event.who && other.text.includes(`${event.where} `), message.at)];
  const from = { index: event.index, at: message.at };
  const alike = last(from, (other) => other.who === message.from && other.where === event.where && other.what !== "hw", STEP_US * 4);
  const any = alike || last(from, (other) => other.who === message.from && ["election", "leader", "isr", "broker", "log"].includes(other.what), STEP_US);
  return any ? [{ message }, { event: any }] : [{ message }];
}

/** The last request that fits: what a client wanted, and a broker has passed on or copied. */
function asked(fitting, before) {
  let found = null;
  model.eachMessage(before - MEMORY_US, before, (index) => {
    const message = model.message(index);
    if (!message.isAnswer && message.arrives >= 0 && message.arrives <= before && fitting(message)) found = message;
  });
  return found ? [{ message: found }] : [];
}

/** Shows what led to an event, each step a button that goes there. */
function showWhy(event) {
  const list = element("why-list");
  const steps = [{ event }, ...causesOf(event)].map((step) => {
    const [at, who, text] = step.event ? [step.event.at, step.event.who, `${step.event.where ? `${step.event.where} ` : ""}${told(step.event.text)}`]
      : step.message ? [step.message.at, step.message.from, t("why.message", { from: step.message.from, to: step.message.to, what: messageText(step.message) })]
      : [step.outage[0], step.who, t("why.outage", { who: step.who, state: t(`state.${step.outage[2]}`) })];
    const button = document.createElement("button");
    const time = document.createElement("span");
    time.textContent = seconds(at, 3);
    const name = document.createElement("b");
    name.textContent = who;
    name.style.color = nodeColour(who);
    button.append(time, name, text);
    button.className = step.message ? "message" : step.event?.what || "machine";
    button.addEventListener("click", () => goTo(at));
    const line = document.createElement("li");
    line.append(button);
    return line;
  });
  if (steps.length === 1) {
    const line = document.createElement("li");
    line.textContent = t("why.first");
    steps.push(line);
  }
  list.replaceChildren(...steps);
  element("why").hidden = false;
  element("why").scrollIntoView?.({ block: "nearest" });
}

/** A message in a few words: those of Kafka's protocol are the same in every language. */
function messageText({ kind, name, isAnswer, text }) {
  return [name, isAnswer && t("tip.reply"), kind === "raft" || kind === "control" ? told(text) : text].filter(Boolean).join(" ");
}
