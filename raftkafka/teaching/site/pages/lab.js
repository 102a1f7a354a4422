"use strict";
// The interactive panel. The user injects faults at the cursor, and changes configs and safety rules from the cursor or from the start.

const KINDS = ["raft", "control", "fetch", "produce", "consume", "group", "client"];
const FAULT_KINDS = ["kill", "pause", "stop", "isolate", "wipe"];
const AFTER_FAULT_MS = 6000; // The run continues for at least this long after a new fault, to show its effects.
const SETTINGS = [ // [Kafka config name, choices, simulator setting for a run from the start, mapping from choices to that setting's values]
  ["min.insync.replicas", ["2", "1", "3"], "workload.min_insync_replicas"],
  ["acks", ["all", "1"], "workload.acks_one_share", { all: "0.0", 1: "1.0" }],
  ["unclean.leader.election.enable", ["false", "true"], "properties.unclean.leader.election.enable"],
  ["replication.factor", ["3", "2", "1"], "workload.replication_factor"],
  ["broker.session.timeout.ms", ["3000", "1000", "9000"], "properties.broker.session.timeout.ms"],
  ["replica.lag.time.max.ms", ["5000", "500", "30000"], "properties.replica.lag.time.max.ms"],
];
const RULES_KEY = "raftkafka.broken.rules";

function section(id, before) {
  const made = document.createElement("section");
  made.id = id;
  before.before(made);
  return made;
}

/** Builds the panel next to the timeline. */
function buildLab() {
  const lab = section("lab", element("summary"));
  section("lesson", lab).hidden = true;
  const busyLine = textElement("p", "");
  busyLine.id = "busy";
  busyLine.setAttribute("role", "status");
  const nodes = textElement("div", "", "buttons");
  nodes.id = "lab-nodes";
  const faults = document.createElement("ul");
  faults.id = "lab-faults";
  lab.append(textElement("h2", t("lab.title")), busyLine, textElement("p", t("lab.break")), nodes, faults, buildSettings(), buildSharing(), buildLessons());
  viewer.onNode = openMenu;
  viewer.onMessage = openMessageMenu;
  const menu = document.createElement("dialog");
  menu.id = "node-menu";
  menu.addEventListener("click", (event) => event.target === menu && menu.close());
  document.body.append(menu);
}

function buildSettings() {
  const box = document.createElement("details");
  box.id = "lab-settings";
  const table = textElement("div", "", "settings");
  for (const [key, values] of SETTINGS) {
    const label = textElement("label", key);
    const select = document.createElement("select");
    select.dataset.key = key;
    select.append(...values.map((value) => new Option(value, value)));
    label.append(select);
    table.append(label);
  }
  const label = textElement("label", t("lab.rule"));
  const rule = document.createElement("select");
  rule.id = "lab-rule";
  rule.append(new Option(t("lab.noRule"), ""), ...SITE.rules.map((each) => new Option(localize(each.sentence), each.name)));
  label.append(rule);
  table.append(label);
  const buttons = textElement("div", "", "buttons");
  buttons.append(actionButton(t("lab.fromHere"), () => changeFromHere(), "primary"), actionButton(t("lab.fromStart"), () => changeFromStart()));
  box.append(textElement("summary", t("lab.settings")), table, buttons, textElement("p", t("lab.restarts"), "hint"));
  return box;
}

function buildSharing() {
  const box = document.createElement("details");
  const seed = document.createElement("input");
  Object.assign(seed, { id: "lab-seed", type: "number", min: 0, value: 7 });
  const label = textElement("label", `${t("lab.seed")} `);
  label.append(seed, actionButton(t("lab.run"), () => simulate(remember({ ...site.run, seed: seed.value || "1", plan: null }))));
  const buttons = textElement("div", "", "buttons");
  buttons.append(actionButton(t("lab.link"), copyLink), actionButton(t("lab.save"), savePlan));
  const digest = textElement("p", "", "hint");
  digest.id = "lab-digest";
  box.append(textElement("summary", t("lab.share")), label, buttons, digest);
  return box;
}

// Changing the run

/** Updates the URL to describe the run, and closes any lesson. */
function remember(run, at = 0) {
  history.replaceState(null, "", addressOf(run, at));
  closeLesson();
  return run;
}

/** Returns the cursor position in plan time, which is milliseconds since the start of the workload. */
function cursorMs() {
  const { duration_ms: duration } = site.trace;
  return Math.max(1, Math.min(duration - 1, Math.floor((state.cursor - (site.trace.start_us || 0)) / 1000)));
}

/** Runs again with more lines in the plan. The simulator is deterministic, so the run is unchanged before `atMs`. */
function rerunWith(lines, atMs, others = (line) => true) {
  const plan = [...site.trace.plan.filter(others), ...lines];
  const duration = Math.max(site.trace.duration_ms, atMs + AFTER_FAULT_MS);
  const run = { ...site.run, plan, settings: { ...site.run.settings, duration_ms: duration } };
  const at = site.trace.start_us + atMs * 1000;
  simulate(remember(run, at), { at });
}

function openMenu(node, x, y) {
  const atMs = cursorMs();
  const active = site.trace.plan.filter((line) => {
    const [, at, lasts, kind, who] = /^(\d+) ms \+(\d+) (\S+) (\S+)/.exec(line) || [];
    return FAULT_KINDS.includes(kind) && who === node && Number(at) <= atMs && atMs < Number(at) + Number(lasts);
  });
  const choices = active.map((line) => {
    const [, at, , rest] = /^(\d+) ms \+(\d+) (.*)$/.exec(line);
    return actionButton(t(`undo.${rest.split(" ")[0]}`, { node }), () => rerunWith([`${at} ms +${Math.max(1, atMs - at)} ${rest}`], atMs, (other) => other !== line), "primary");
  });
  const lasts = Math.max(site.trace.duration_ms, atMs + AFTER_FAULT_MS) - atMs;
  const faultButtons = FAULT_KINDS.map((kind) => {
    const button = actionButton(t(`inject.${kind}`, { node }), () => rerunWith([`${atMs} ms +${lasts} ${kind} ${node}`], atMs));
    button.dataset.fault = kind;
    return button;
  });
  const hasTimer = shownFocus.view === "raft" && !model.outageAt(node, state.cursor) && electionTimer(node, state.cursor) !== null;
  const timeout = hasTimer ? [actionButton(t("lab.timeout"), () => rerunWith([`${atMs} ms +0 election-timeout ${node}`], atMs), "primary")] : [];
  const hint = hasTimer && model.leaderAt(QUORUM, state.cursor) ? [textElement("p", t("lab.timeoutHint"), "hint")] : [];
  showMenu(t("lab.menu", { node, at: seconds(state.cursor, 3) }), [...timeout, ...hint, ...choices, ...(active.length ? [] : faultButtons)], x, y);
}

function openMessageMenu(message, x, y) {
  const sentUs = message.at - site.trace.start_us;
  const atMs = Math.floor(sentUs / 1000);
  const drop = () => rerunWith([`${atMs} ms +0 drop-message ${message.from} ${message.to} ${sentUs % 1000}`], atMs);
  const choice = sentUs >= 0 ? actionButton(t("lab.drop"), drop, "primary") : textElement("p", t("lab.tooEarly", { at: seconds(site.trace.start_us) }), "hint");
  showMenu(`${message.from} → ${message.to}: ${message.label.name}`, [choice], x, y);
}

/** Pauses playback, and shows a menu at the position of a click. Any button closes it. */
function showMenu(title, items, x, y) {
  const menu = element("node-menu");
  play(false);
  menu.replaceChildren(textElement("b", title), ...items);
  for (const item of menu.querySelectorAll("button")) item.addEventListener("click", () => menu.close());
  menu.showModal();
  if (x !== undefined) {
    menu.style.left = `${Math.max(8, Math.min(x, window.innerWidth - menu.offsetWidth - 8))}px`;
    menu.style.top = `${Math.max(8, Math.min(y, window.innerHeight - menu.offsetHeight - 8))}px`;
  }
}

/** Returns the selected configs that differ from the defaults or that the run has already set. */
function chosenSettings() {
  return SETTINGS.flatMap(([key, values, path, names]) => {
    const { value } = document.querySelector(`select[data-key="${key}"]`);
    const isSet = path in site.run.settings || site.trace.plan.some((line) => line.includes(` set all ${key}=`));
    return value !== values[0] || isSet ? [{ key, path, value, there: names ? names[value] : value }] : [];
  });
}

function changeFromHere() {
  const atMs = cursorMs();
  const rule = element("lab-rule").value;
  const lines = chosenSettings().map(({ key, value }) => `${atMs} ms +0 set all ${key}=${value}`);
  if (rule) lines.push(`${atMs} ms +0 set all ${RULES_KEY}=${rule}`);
  rerunWith(lines, atMs);
}

function changeFromStart() {
  const rule = element("lab-rule").value;
  const settings = { ...site.run.settings, ...Object.fromEntries(chosenSettings().map(({ path, there }) => [path, there])) };
  const plan = site.run.plan && site.trace.plan.filter((line) => !line.includes(" set all "));
  simulate(remember({ ...site.run, settings, plan, broken: rule ? [rule] : [] }));
}

async function copyLink() {
  const address = window.location.href.replace(/#.*$/, "") + addressOf(site.run, site.isUntouched ? 0 : state.cursor);
  await navigator.clipboard?.writeText(address).catch(() => {});
  busy(address);
}

function savePlan() {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([scriptOf({ ...site.run, plan: site.trace.plan })], { type: "text/plain" }));
  link.download = "my.plan";
  link.click();
  URL.revokeObjectURL(link.href);
}

/** Shows the buttons of the nodes, the current fault plan and the digest. */
function showLab() {
  const nodes = site.trace.nodes.map((node) => actionButton(node, (event) => openMenu(node, event.clientX, event.clientY)));
  if (element("lab-nodes").children.length !== nodes.length) element("lab-nodes").replaceChildren(...nodes);
  const lines = site.trace.plan.map((line) => {
    const entry = document.createElement("li");
    const from = site.trace.start_us + Number(line.split(" ")[0]) * 1000;
    const away = actionButton("×", () => rerunWith([], Number(line.split(" ")[0]), (other) => other !== line));
    label(away, t("lab.remove"));
    entry.append(actionButton(faultText(from, line), () => goTo(from)), away);
    return entry;
  });
  element("lab-faults").replaceChildren(...lines);
  element("lab-digest").textContent = site.trace.digest ? t("lab.digest", { digest: site.trace.digest, command: commandOf(site.run) }) : "";
  element("lab-seed").value = site.run.seed;
}
