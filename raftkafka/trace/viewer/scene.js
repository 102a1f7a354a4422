"use strict";
// Works out the state of one log at one time: the role and the records of each broker. It draws nothing.

const QUORUM = "quorum";
const TRUNCATION_SHOWN_US = 1_500_000;
const PROCESS_FAULTS = /^(kill|power-off|pause|stop|wipe|lose-disk|flip-bit|damage-derived-files|rolling-restart|set)/; // An outage shows these.

/** Returns the leader epoch of the record at an offset, or null if the trace does not have it. */
function epochOf(replica, offset) {
  let found = replica.epochs[0]?.[0] ?? null;
  for (const [epoch, start] of replica.epochs) if (start <= offset) found = epoch;
  return found;
}

/** Returns the snapshot that has replaced the start of a Raft log as {index, term} of its last entry, or null. The term may be null. */
function snapshotOf({ start, epochs, details }) {
  if (!start) return null;
  return { index: start, term: details.snapshot_epoch ?? epochs.findLast(([, first]) => first < start)?.[0] ?? null };
}

/** Returns the first offset at which a replica has a record that the leader does not have and will never append, or null.
 *
 * Real nodes report at different times, so a follower may seem to be ahead of its leader. That is not a divergence in the leader's epoch. */
function divergence(replica, leader) {
  if (!replica.epochs.length) return null;
  const first = Math.max(replica.start, leader.start);
  const boundaries = [first, leader.end, ...[...replica.epochs, ...leader.epochs].map(([, start]) => start)].sort((a, b) => a - b);
  const differs = (offset) => (offset < leader.end ? epochOf(replica, offset) !== epochOf(leader, offset) : epochOf(replica, offset) < leader.epoch);
  return boundaries.find((offset) => offset >= first && offset < replica.end && differs(offset)) ?? null;
}

/** Returns the records that a replica has recently removed from the end of its log: {start, end, epochs}, or null. */
function recentTruncation(subject, who, at) {
  const rows = model.replicas.get(subject)?.get(who) || [];
  for (let index = lowerBound(rows.length, (place) => rows[place][0], at + 1) - 1; index > 0 && at - rows[index][0] < TRUNCATION_SHOWN_US; index--) {
    const [before, after] = [replicaState(rows[index - 1]), replicaState(rows[index])];
    const kept = { ...after, epoch: Infinity }; // One step may truncate and append, so the end offsets alone do not show a truncation.
    const start = divergence(before, kept) ?? (after.end < before.end ? after.end : null);
    if (start !== null) return { start, end: before.end, epochs: before.epochs, lastSeen: before.time, goneAt: after.time };
  }
  return null;
}

/** Returns the faults that are active at a time: {kind, hosts, from, to, label, isClusterWide}. */
function activeFaults(at) {
  return trace.faults
    .filter(([from, to]) => from <= at && (at < to || (to === model.end && trace.live)))
    .map(([from, to, hosts, kind, text, label]) => ({ kind, hosts, from, to, label, isClusterWide: /^\d+ ms \+\d+ \S+ all\b/.test(text) }));
}

/** Returns whether the controller has fenced a broker. */
function isFenced(who, at) {
  model.fencings ??= model.events.flatMap((event) => {
    const found = event.at >= 0 && event.what === "broker" && /^controller (FENCES|unfences) (n\d+)/.exec(event.text);
    return found ? [{ at: event.at, who: found[2], fenced: found[1] === "FENCES" }] : [];
  });
  return model.fencings.findLast((each) => each.who === who && each.at <= at)?.fenced ?? false;
}

/** Returns "current" if a node leads a log, "stale" if it acts as the leader although a later epoch has begun, and "" otherwise. */
function leadership(subject, who, at) {
  const held = model.leadershipsOf.get(subject)?.find((each) => each.who === who && each.from <= at && (at < each.to || each.to === model.end));
  return !held ? "" : at >= held.staleFrom ? "stale" : "current";
}

function brokerAt(subject, name, at, faults) {
  const outage = model.outageAt(name, at);
  let replica = model.isRemoved(subject, name, at) ? null : model.stateAt(subject, name, at);
  let truncated = replica && recentTruncation(subject, name, at);
  const erasing = subject === QUORUM ? ["lose-disk"] : ["lose-disk", "wipe"];
  const wasErased = (after, until) => trace.faults.some(([from, , hosts, kind]) => (
    erasing.includes(kind) && hosts.includes(name) && after < from && from <= until && model.outageAt(name, from)));
  const isUnreported = replica && wasErased(replica.time, at); // The node reports its empty log only after it has restarted.
  const isErased = isUnreported || (truncated && wasErased(truncated.lastSeen, truncated.goneAt));
  if (isUnreported) [truncated, replica] = [replica, { ...replica, start: 0, end: 0, highWatermark: 0, epochs: [] }];
  return {
    name, replica, truncated, isErased, outage: outage?.[2] ?? "", leads: leadership(subject, name, at), controls: leadership(QUORUM, name, at),
    snapshot: subject === QUORUM && replica ? snapshotOf(replica) : null,
    isFenced: subject !== QUORUM && isFenced(name, at),
    faults: faults.filter((fault) => !fault.isClusterWide && fault.hosts.includes(name) && !PROCESS_FAULTS.test(fault.kind)),
  };
}

/** Returns the state of a partition, or of the metadata log, at a time. */
function sceneAt(subject, at) {
  const faults = activeFaults(at);
  const brokers = model.nodes.map((name) => brokerAt(subject, name, at, faults));
  const leader = brokers.find((broker) => broker.leads === "current" && broker.replica) ?? null;
  const known = (leader ?? brokers.find((broker) => broker.replica))?.replica.details ?? {};
  const elr = factAt("elr", subject, at)[1] ?? [];
  const groups = subject === QUORUM ? [] : groupsAt(subject, at);
  for (const broker of brokers) {
    const id = Number(broker.name.slice(1));
    broker.isAssigned = Boolean(broker.replica) || subject === QUORUM || (known.assigned?.includes(id) ?? false);
    broker.isInSync = leader?.replica.isr.length && broker.isAssigned ? leader.replica.isr.includes(id) : null;
    broker.isInElr = elr.includes(id);
    broker.coordinates = groups.some((group) => group.coordinator === broker.name);
    broker.divergesAt = leader && broker.replica && broker !== leader ? divergence(broker.replica, leader.replica) : null;
    broker.progress = leader?.replica.details.progress?.find(([node]) => node === id)?.slice(1) ?? null;
  }
  if (leader && model.isSampled) reconcileReports(leader.replica, brokers);
  return {
    subject, at, brokers, leader, isRaft: subject === QUORUM, minIsr: known.min_isr ?? null, elr, groups, faults,
    clusterFaults: faults.filter((fault) => fault.isClusterWide && !PROCESS_FAULTS.test(fault.kind)),
  };
}

/** Brings older reports up to date with what newer ones prove, because real nodes report at different times.
 *
 * A leader has everything that its followers have fetched from it, and every member of the ISR has the committed records. */
function reconcileReports(leader, brokers) {
  for (const { replica, divergesAt } of brokers) {
    if (!replica || divergesAt !== null || replica.epoch !== leader.epoch || replica.time <= leader.time) continue;
    if (replica.end > leader.end) Object.assign(leader, { end: replica.end, epochs: replica.epochs });
    leader.highWatermark = Math.max(leader.highWatermark, replica.highWatermark);
  }
  for (const { replica, divergesAt, isInSync, outage } of brokers) {
    if (!replica || !isInSync || outage || divergesAt !== null || replica.end >= leader.highWatermark) continue;
    Object.assign(replica, { end: leader.highWatermark, epochs: leader.epochs });
  }
}

/** Returns a Raft node's election timer as {remainingMs, share}, or null if it has none. */
function electionTimer(who, at) {
  const rows = model.replicas.get(QUORUM)?.get(who) || [];
  let index = lowerBound(rows.length, (place) => rows[place][0], at + 1) - 1;
  const deadline = rows[index]?.[9]?.deadline_ms ?? null;
  if (deadline === null) return null;
  while (rows[index - 1]?.[9].deadline_ms === deadline) index--;
  const lengthMs = Math.max(1, rows[index][9].remaining_ms);
  const remainingMs = Math.max(0, rows[index][9].remaining_ms - (at - rows[index][0]) / 1000);
  return { remainingMs, share: remainingMs / lengthMs };
}

/** Chooses at most `count` columns for the logs of a scene. A column is an offset, or null for a run of offsets that is left out.
 *
 * Long logs keep the offsets around the places that matter: `wanted`, the ends of logs and snapshots, the high watermark, and where
 * the logs differ. */
function chooseColumns(scene, count, wanted = null) {
  const replicas = scene.brokers.flatMap((broker) => broker.replica ?? []);
  const logs = [...replicas, ...scene.brokers.flatMap((broker) => broker.truncated ?? [])];
  const end = Math.max(0, ...logs.map((log) => log.end));
  const start = scene.isRaft ? 0 : Math.min(end, ...logs.map((log) => log.start)); // A snapshot is drawn in place of its entries.
  if (end - start <= count) return Array.from({ length: count }, (_, index) => start + index);
  const leader = scene.leader?.replica;
  const places = [
    wanted, leader?.end, ...scene.brokers.flatMap((broker) => [broker.divergesAt, broker.truncated?.start]), leader?.highWatermark,
    ...scene.groups.map((group) => group.offset), ...logs.map((log) => log.end), ...scene.brokers.map((broker) => broker.snapshot?.index),
    ...replicas.map((replica) => replica.highWatermark),
  ].filter((place) => Number.isInteger(place) && place >= start && place <= end);
  const kept = new Set();
  const columns = () => [...kept].sort((a, b) => a - b).flatMap((offset) => (offset > start && !kept.has(offset - 1) ? [null, offset] : [offset]));
  const keep = (offsets) => {
    const added = offsets.filter((offset) => offset >= start && offset < end && !kept.has(offset));
    for (const offset of added) kept.add(offset);
    if (columns().length <= count - (kept.has(end - 1) ? 0 : 1)) return true;
    for (const offset of added) kept.delete(offset);
    return false;
  };
  const shown = [...new Set(places)].filter((place) => keep([place - 1, place]));
  for (let distance = 1; distance < count; distance++) {
    for (const place of shown) for (const offset of [place + distance, place - 1 - distance]) keep([offset]);
  }
  return kept.has(end - 1) ? columns() : [...columns(), null];
}
