"use strict";
// Finds the causes of an event. The chain goes from host to host, back to a fault, a client request or the start of the run.

const LONGEST_CHAIN = 12;
const STEP_US = 12_000; // An event may follow its message by this long, because the node first writes to disk.
const MAX_CAUSE_AGE_US = 4_000_000; // An event that is older than this does not count as a cause.
const TRIGGERS = { // The kinds of message that can cause each category of event.
  election: ["raft"], leader: ["raft", "control"], broker: ["control", "raft"], isr: ["control", "raft"], topic: ["control", "client"], hw: ["fetch", "produce"],
  log: ["fetch", "raft"], client: ["produce", "consume", "group", "client"], failed: ["produce", "consume", "group", "client"], group: ["group", "fetch"],
};

const SIGNIFICANT = ["leader", "isr", "log", "election", "machine", "fault"];

/** The known causes, one per line, as `EFFECT < ACTOR CAUSE`. If several lines match, the latest cause wins.
 *
 * The actor is `me` for the same host or `*` for any host. A name in braces must have the same value on both sides, `{where}` is a log,
 * and `{}` matches anything. There are three special causes: `gone n1` is the event that made n1 unreachable, `fault` is the fault that
 * was injected into the host, and `healed` is the end of that fault.
 *
 * The texts must match those of `phrases.py`, `event_log.py` and the simulator. */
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
voter set is now {} < * add voter requested: {}
voter set is now {} < me starts with epoch {}
add voter requested: {} < me starts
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

/** Returns the causes of an event, the most direct first: {event}, {message}, or {outage: [from, to, state], who}. */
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
  if (event.what === "VIOLATION") return violationCause(event);
  if (event.what === "fault") return [];
  return knownCause(event) || triggeringMessage(event) || [];
}

/** Returns the cause according to `CAUSES`, preceded by the message that carried it if it happened on another host. */
function knownCause(event) {
  let best = null;
  for (const [effect, cause] of CAUSES) {
    const values = compilePattern(effect, { me: event.who })(event.text);
    if (!values) continue;
    const [, who, what] = /^(\S+) ?(.*)$/.exec(cause);
    if (who === "gone") return outageCause(named(what, values), event);
    const found = who === "fault" || who === "healed" ? faultOf(event, who === "healed" ? "begins" : "ends") : last(event, causeMatcher(event, named(who, values), what, values), MAX_CAUSE_AGE_US);
    if (found && (!best || found.index > best.index)) best = found;
  }
  if (!best) return isrChangeCause(event);
  const message = best.who !== event.who && messageBetween(best, event);
  return message ? [{ message }, { event: best }] : one(best);
}

/** Returns a predicate for the events that match a cause in `CAUSES` and concern the same log. */
function causeMatcher(event, who, what, values) {
  const matches = compilePattern(what, values);
  return (other) => {
    const where = values.where ?? (other.where && event.where);
    return (who === "*" || other.who === who) && (!where || other.where === where) && matches(other.text) !== null;
  };
}

/** Resolves an actor such as `me` or `n{x}` to a host name. */
function named(who, values) {
  return who === "me" ? values.me : who.replace(/\{(\w+)\}/g, (_, name) => values[name]);
}

/** Compiles a pattern of `CAUSES` into a function that returns the captured values, or null. Values in `known` must match exactly. */
function compilePattern(pattern, known) {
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

/** Returns the latest other event that satisfies the predicate and is at most `within` microseconds before `event`. */
function last(event, predicate, within) {
  const after = lowerBound(model.events.length, (place) => model.events[place].at, event.at + 1);
  for (let index = after - 1; index >= 0 && model.events[index].at > event.at - within; index--) {
    if (index !== event.index && predicate(model.events[index])) return model.events[index];
  }
  return null;
}

/** Returns the cause of a violation: a simultaneous event on the log or host that the violation names. If there is none, returns the
 * message that arrived at the key moment and the latest significant event of that log. */
function violationCause(violation) {
  const at = trace.moment ? trace.moment.at : violation.at;
  const names = (name) => name && new RegExp(`(^|[^\\w-])${quoted(name)}([^\\w-]|$)`).test(violation.text);
  const before = { index: violation.index, at };
  const then = at === violation.at && last(before, (event) => event.what !== "fault" && (names(event.where) || names(event.who)), 1);
  if (then) return one(then);
  const isSignificant = (event) => SIGNIFICANT.includes(event.what);
  const subject = model.subjects.find(names);
  const event = last(before, (other) => isSignificant(other) && other.where === subject, MAX_CAUSE_AGE_US) || last(before, isSignificant, model.end);
  const index = at < violation.at ? trace.messages.findIndex((row) => row[1] === at) : -1;
  return index < 0 ? one(event) : [{ message: model.message(index) }, ...one(event)];
}

/** Returns the latest fault event of this host or the whole cluster, ignoring those that start with `otherKind` (`begins` or `ends`). */
function faultOf(event, otherKind) {
  return last(event, (other) => other.what === "fault" && (other.who === event.who || !model.nodeIndex.has(other.who)) && !other.text.startsWith(otherKind), model.end);
}

/** Returns the cause of an ISR proposal: the event that made the removed replica unreachable, or let the added replica follow again. */
function isrChangeCause(event) {
  const isr = /^proposes isr ([\d,]+) → ([\d,]+)/.exec(event.text);
  if (!isr) return null;
  const [before, after] = isr.slice(1).map((ids) => ids.split(","));
  const gone = before.find((id) => !after.includes(id));
  if (gone) return outageCause(`n${gone}`, event);
  const added = after.find((id) => !before.includes(id));
  const isBack = (other) => other.who === `n${added}` && (other.where === event.where ? /^follows/ : /^ends/).test(other.text);
  return one(last(event, isBack, MAX_CAUSE_AGE_US));
}

/** Returns the reason why a node is unreachable: an event of its host, or a fault that affects either side. */
function outageCause(who, event) {
  const machine = last(event, (other) => other.what === "machine" && other.who === who && !/^(starts|resumes|connection)/.test(other.text), MAX_CAUSE_AGE_US);
  const fault = trace.faults.findLast?.(([from, to, machines]) => from <= event.at && to > event.at - MAX_CAUSE_AGE_US && (machines.includes(who) || machines.includes(event.who)));
  const begun = fault && model.events.find((other) => other.what === "fault" && other.at === fault[0]);
  if (machine && (!begun || machine.at >= begun.at)) return [{ event: machine }];
  if (begun) return [{ event: begun }];
  const outage = (model.outagesOf.get(who) || []).findLast?.(([from, to]) => from <= event.at && to > event.at - MAX_CAUSE_AGE_US && from > model.begin);
  return outage ? [{ outage, who }] : [];
}

/** Returns the message that carried a cause to another host: one that arrived with the effect, or else the first one after the cause. */
function messageBetween(cause, event) {
  const kinds = TRIGGERS[event.what] || [];
  let found = null;
  model.eachMessage(cause.at, event.at, (index) => {
    const [sent, arrived, from, to, kind, flags] = trace.messages[index];
    if (sent < cause.at || arrived < 0 || arrived > event.at || trace.lanes[from] !== cause.who || trace.lanes[to] !== event.who) return;
    if (kinds.includes(trace.kinds[kind]) && (found === null || (arrived === event.at && !(flags & 2)))) found = index;
  });
  return found === null ? null : model.message(found);
}

/** Returns the message that most likely triggered an event, followed by the preceding event of its sender. */
function triggeringMessage(event) {
  const kinds = TRIGGERS[event.what];
  if (!kinds) return null;
  let best = null;
  model.eachMessage(event.at - STEP_US, event.at, (index) => {
    const [sent, arrived, , to, kind, flags] = trace.messages[index];
    if (trace.lanes[to] !== event.who || arrived > event.at || arrived < event.at - STEP_US || !kinds.includes(trace.kinds[kind])) return;
    const rank = (arrived === event.at ? 4 : 0) + (flags & 2 ? 0 : 2) + (trace.kinds[kind] === kinds[0] ? 1 : 0);
    if (!best || rank > best.rank || (rank === best.rank && arrived >= best.arrived)) best = { index, rank, arrived, sent };
  });
  if (!best) return null;
  const message = model.message(best.index);
  const [, api, client] = /^(\w+) of (\S+)$/.exec(message.name === "Forward" ? message.text : "") || [];
  if (client) return [{ message }, ...lastRequest((other) => other.from === client && other.name === api, message.at)];
  if (event.what === "hw") return [{ message }, ...lastRequest((other) => other.name === "Produce" && other.to === event.who && other.text.includes(`${event.where} `), message.at)];
  const from = { index: event.index, at: message.at };
  const alike = last(from, (other) => other.who === message.from && other.where === event.where && other.what !== "hw", STEP_US * 4);
  const any = alike || last(from, (other) => other.who === message.from && ["election", "leader", "isr", "broker", "log"].includes(other.what), STEP_US);
  return any ? [{ message }, { event: any }] : [{ message }];
}

/** Returns the latest matching client request, which a broker then forwarded or replicated. */
function lastRequest(predicate, before) {
  let found = null;
  model.eachMessage(before - MAX_CAUSE_AGE_US, before, (index) => {
    const message = model.message(index);
    if (!message.isResponse && message.arrives >= 0 && message.arrives <= before && predicate(message)) found = message;
  });
  return found ? [{ message: found }] : [];
}

/** Shows the causes of an event. Each step is a button that moves the cursor to it. */
function showWhy(event) {
  if (showRecordedCauses(event)) return;
  const list = element("why-list");
  list.className = "";
  element("why-hint").textContent = "";
  const steps = [{ event }, ...causesOf(event)].map((step) => {
    const [at, who, text] = step.event ? [step.event.at, step.event.who, `${step.event.where ? `${step.event.where} ` : ""}${step.event.shown}`]
      : step.message ? [step.message.at, step.message.from, t("why.message", { from: step.message.from, to: step.message.to, what: messageText(step.message) })]
      : [step.outage[0], step.who, t("why.outage", { who: step.who, state: t(`state.${step.outage[2]}`) })];
    const button = document.createElement("button");
    const time = document.createElement("span");
    time.textContent = seconds(at, 3);
    const name = document.createElement("b");
    name.textContent = who;
    name.style.color = nodeTextColour(who);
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
  revealWhy();
}

function revealWhy() {
  element("why").hidden = false;
  element("why").scrollIntoView?.({ block: "nearest" });
}

/** Returns the label of a message. Messages of the Kafka protocol are not translated. */
function messageText({ name, isResponse, shown }) {
  return [name, isResponse && t("tip.reply"), shown].filter(Boolean).join(" ");
}
