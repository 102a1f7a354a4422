"use strict";
// The usual dashboard metrics at the cursor: under-replicated and offline partitions, ISR shrinks, failed produce requests and consumer lag.

const NUMBERS = ["under", "offline", "shrinks", "failed", "lag"];
const COMMIT_FIELDS = /name (\S+)|partition index (\d+) committed offset (\d+)/g;

/** Collects the failed produce requests, offset commits and ISR shrinks. This runs once for each trace. */
function collectCounts(model) {
  const failed = [];
  const commits = new Map(); // partition -> [[at, next offset]]
  for (let index = 0; index < model.messageCount; index++) {
    const [at, , , , kind, flags] = trace.messages[index];
    if (trace.kinds[kind] === "produce" && flags & 1) {
      for (const part of model.message(index).text.split("; ")) if (/ [A-Z][A-Z_]+$/.test(part)) failed.push(at);
    } else if (trace.kinds[kind] === "group" && !(flags & 1) && model.message(index).name === "OffsetCommit") {
      let topic = "";
      for (const [, name, partition, offset] of model.message(index).text.matchAll(COMMIT_FIELDS)) {
        if (name) topic = name;
        else {
          const subject = `${topic}-${partition}`;
          if (!commits.has(subject)) commits.set(subject, []);
          commits.get(subject).push([at, Number(offset)]);
        }
      }
    }
  }
  return { failed, commits, shrinks: model.subjects.flatMap(shrinksOf).sort((a, b) => a - b) };
}

/** Returns the times at which the ISR of a partition shrank. */
function shrinksOf(subject) {
  const leading = [...model.replicas.get(subject).values()].flat().filter((row) => row[1] === "leader" && row[6].length).sort((a, b) => a[0] - b[0]);
  return leading.filter((row, index) => index && row[6].length < leading[index - 1][6].length).map((row) => row[0]);
}

function numbersAt(at) {
  model.counts ??= collectCounts(model);
  const { failed, commits, shrinks } = model.counts;
  const before = (times) => lowerBound(times.length, (place) => times[place], at + 1);
  const found = { under: 0, offline: 0, internal: { under: 0, offline: 0 }, shrinks: before(shrinks), failed: before(failed), lag: model.isSampled ? null : 0 };
  for (const subject of model.subjects) {
    if (subject === "quorum") continue;
    const replicas = [...model.replicas.get(subject).keys()].filter((who) => model.stateAt(subject, who, at) && !model.isRemoved(subject, who, at));
    if (!replicas.length) continue;
    const leader = model.leaderAt(subject, at);
    const state = leader && model.stateAt(subject, leader.who, at);
    const counts = subject.startsWith("__") ? found.internal : found;
    if (!state) counts.offline += model.leadershipsOf.get(subject).some((each) => each.from < at) ? 1 : 0;
    else if (state.isr.length && state.isr.length < (state.details.assigned ?? replicas).length) counts.under += 1;
    const committed = commits.get(subject);
    const place = committed ? lowerBound(committed.length, (index) => committed[index][0], at + 1) - 1 : -1;
    if (place >= 0 && state) found.lag += Math.max(0, state.highWatermark - committed[place][1]);
  }
  // The console counts from the cluster's metadata, which also has the partitions that no running node traces.
  return { ...found, ...trace.health?.findLast(([since]) => since <= at)?.[1] };
}

/** Returns the remark after a number: the internal partitions that it leaves out, or that a lag has no records. */
function noteOf(name, found) {
  if (name === "lag") return found.lag > 0 && found.markers === found.lag ? t("number.markers") : "";
  return found.internal[name] ? t("number.internal", { count: found.internal[name] }) : "";
}

/** Shows the metrics, and highlights under-replicated and offline partitions. */
function showNumbers(at) {
  const found = numbersAt(at);
  const box = element("numbers");
  if (box.children.length !== NUMBERS.length) {
    box.replaceChildren(...NUMBERS.map((name) => {
      const cell = document.createElement("span");
      const value = document.createElement("b");
      value.id = `number-${name}`;
      cell.append(value, ` ${t(`number.${name}`)} `, document.createElement("span"));
      return cell;
    }));
  }
  NUMBERS.forEach((name, index) => {
    element(`number-${name}`).textContent = String(found[name] ?? "–");
    box.children[index].lastChild.textContent = noteOf(name, found);
    box.children[index].className = found[name] && (name === "under" || name === "offline") ? "bad" : found[name] ? "" : "zero";
  });
}
