"use strict";
// Draws the cards of the brokers, the Raft nodes and the clients.

const TIMER_RADIUS = 21;

function badge(kind, text) {
  return tag("span", { class: `badge ${kind}` }, text);
}

function fact(name, value) {
  return tag("div", { class: "fact" }, tag("span", {}, name), tag("b", {}, value));
}

function faultLabel({ kind, hosts, label }, name) {
  const peer = hosts.find((host) => host !== name);
  if (kind === "cut" && peer) return t("state.cut", { peer });
  return kind === "isolate" || kind === "cut" ? t("state.isolated") : label ?? faultName(kind) + (peer ? ` ${hosts.join(" → ")}` : "");
}

/** Returns the frame that both views share: the node's name, what is wrong with it, and its roles. */
function nodeCard(scene, broker, role, ...body) {
  const { name, outage, controls } = broker;
  const problems = [outage && t(`state.${outage}`), ...broker.faults.map((fault) => faultLabel(fault, name)), broker.isFenced && t("state.fenced")];
  const open = viewer.onNode ? (event) => viewer.onNode(name, event.clientX, event.clientY) : null;
  const className = classes("card", broker.leads && "leads", outage && "inactive", shownFocus.nodes.includes(name) && "highlighted");
  return tag("div", { class: className, "data-host": name, onclick: open },
    tag("div", { class: "head" }, tag("h3", {}, tag("span", { class: "wide" }, `${t(scene.isRaft ? "card.node" : "card.broker")} `), name),
      [...new Set(problems)].map((text) => text && badge("problem", text)), broker.isInElr && badge("eligible", t("elr.in")),
      open && tag("button", { class: "more", "aria-label": t("card.actions", { node: name }) }, "⋯")),
    tag("div", { class: "roles" }, role, controls && !trace.is_project && badge(`controller ${controls}`, t(`controller.${controls}`)),
      broker.coordinates && badge("coordinator", t("group.coordinator"))),
    body, !scene.isRaft && sessionBar(sessionTimer(name, scene.at), broker));
}

/** Returns a bar that shows how long the controller will still wait for a broker's next heartbeat. */
function sessionBar(timer, { isFenced }) {
  if (!timer || (isFenced && timer.remainingMs)) return null; // The controller has stopped waiting for another reason, such as a crash.
  return tag("div", { class: classes("session", timer.share < 0.3 && "low"), title: t("session.hint") },
    fact(t("session.timer"), timer.remainingMs ? `${Math.ceil(timer.remainingMs)} ms` : t("session.expired")),
    tag("div", { class: "track" }, tag("i", { style: `width: ${(timer.share * 100).toFixed(1)}%` })));
}

function brokerCard(scene, broker, room) {
  const { replica, leads, isInSync } = broker;
  if (!broker.isAssigned) return nodeCard(scene, broker, badge("plain", t("role.none")));
  const role = leads ? badge(`leader ${leads}`, t(`leader.${leads}`)) : broker.outage !== "down" && badge("plain", t("role.following"));
  const membership = isInSync !== null && tag("div", { class: classes("sync", !isInSync && "bad") }, t(isInSync ? "isr.in" : "isr.out"));
  if (!replica) return nodeCard(scene, broker, role, membership);
  const isr = nodeList(replica.isr);
  const isNarrow = room < 140;
  return nodeCard(scene, broker, role, logTail(scene, broker, room),
    fact(isNarrow ? "HW" : t("card.highWatermark"), replica.highWatermark), fact(isNarrow ? "LEO" : t("card.endOffset"), replica.end),
    leads ? fact("ISR", isr) : membership, leads && replica.proposed.length > 0 && fact(t("isr.proposed"), nodeList(replica.proposed)));
}

/** Returns the node's term inside a ring that shows how much of its election timeout is left. */
function termDial(replica, timer) {
  const length = 2 * Math.PI * TIMER_RADIUS;
  const ring = (className, more) => tag("circle", { class: className, cx: 25, cy: 25, r: TIMER_RADIUS, ...more });
  return tag("svg", { class: `dial ${epochClass(replica.epoch)}`, width: 50, height: 50 }, ring("face"),
    timer && ring(classes("timer", timer.share < 0.3 && "low"), { "stroke-dasharray": `${timer.share * length} ${length}`, transform: "rotate(-90 25 25)" }),
    tag("text", { class: "word", x: 25, y: 17 }, t("raft.term")), tag("text", { class: "term", x: 25, y: 31 }, replica.epoch));
}

function raftCard(scene, broker) {
  const { replica, leads, outage, name } = broker;
  if (!replica) return nodeCard(scene, broker, null);
  const { voted_for: votedFor, votes = [], progress = [] } = replica.details;
  const roleName = replica.role === "leader" && !leads ? "follower" : replica.role;
  const role = outage !== "down" && badge(leads ? `leader ${leads}` : votes.length ? "candidate" : "plain", t(leads === "stale" ? "raft.stale" : `raft.${roleName}`));
  const timer = outage === "down" ? null : electionTimer(name, scene.at);
  const perFollower = (title, value) => tag("tr", {}, tag("th", {}, title), progress.map((each) => tag("td", {}, value(each))));
  return nodeCard(scene, broker, role,
    tag("div", { class: "raft" }, termDial(replica, timer), tag("div", {},
      fact("commitIndex", replica.highWatermark), votedFor !== undefined && fact("votedFor", votedFor === null ? "–" : `n${votedFor}`),
      timer && fact(t("raft.timer"), `${Math.round(timer.remainingMs)} ms`))),
    outage !== "down" && votes.length > 0 && fact(t(replica.role === "candidate" ? "raft.votes" : "raft.preVotes"), nodeList(votes)),
    leads && progress.length > 0 && tag("table", {}, tag("tr", {}, tag("th", {}), progress.map(([id]) => tag("th", {}, `n${id}`))),
      perFollower("nextIndex", ([, next]) => next + 1), perFollower("matchIndex", ([, , match]) => match)));
}

function clientCard({ name, isProducer, lines }) {
  const title = `${t(isProducer ? "card.producer" : "card.consumer")} ${name}`;
  const className = classes("client", isProducer ? "producer" : "consumer", shownFocus.nodes.includes(name) && "highlighted");
  return tag("div", { class: className, "data-host": name }, tag("h3", { title }, title), lines.map(([text, tone]) => tag("div", { class: tone, title: text }, text)));
}
