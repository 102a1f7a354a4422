"use strict";
// The steps of a student's nodes in a project, and the table of their attributes. `projects/steps.py` records them.

const PER_NODE = "[id]";
const LONGEST_FORMER_VALUE = 50;

/** Returns the recorded steps with their fields named, and the history of each value. The trace must have `student_steps`. */
function stepModel() {
  model.stepModel ??= indexSteps(trace.student_steps);
  return model.stepModel;
}

function indexSteps({ rows, keys: keyRows, texts, failures, with_attributes: withAttributes, late_us: lateUs }) {
  const keys = keyRows.map(([name, item, isOnDisk]) => ({
    item, isOnDisk,
    row: name.endsWith(PER_NODE) ? name.slice(0, -PER_NODE.length) : name,
    label: name.replace(PER_NODE, `[${item}]`),
    history: new Map(model.nodes.map((node) => [node, []])), // The changes on each node, in order.
  }));
  const steps = rows.map(([at, node, epoch, message, timer, changes, sent, sentCount], number) => {
    const step = { number, at, epoch, sentCount, node: texts[node], timer: texts[timer], hasAttributes: number < withAttributes };
    step.message = message && { from: texts[message[0]], text: texts[message[1]], sentAt: message[2], sender: message[3] };
    step.isLate = Boolean(message) && at - step.message.sentAt > lateUs;
    step.sent = sent.map(([to, text]) => ({ to: texts[to], text: texts[text] }));
    step.changes = changes.map(([index, text]) => {
      const history = keys[index].history.get(step.node);
      history.push({ step, key: keys[index], before: history.at(-1)?.after, after: texts[text] });
      return history.at(-1);
    });
    return step;
  });
  const compare = (a, b) => a.localeCompare(b, "en", { numeric: true });
  const tableRows = new Map();
  for (const key of [...keys].sort((a, b) => a.isOnDisk - b.isOnDisk || compare(a.row, b.row) || compare(a.item, b.item))) {
    tableRows.set(key.row, [...tableRows.get(key.row) ?? [], key]);
  }
  const failingStep = failures[0]?.is_in_step ? steps[failures[0].chain.at(-1)[0]] : null;
  return { steps, tableRows, failures, failingStep };
}

/** Returns the last step at or before the cursor. Among simultaneous steps, the one that the user chose or that failed has priority. */
function currentStep() {
  const { steps, failingStep } = stepModel();
  const preferred = [state.chosenStep, failingStep].find((step) => step?.at === state.cursor);
  return preferred ?? steps[lowerBound(steps.length, (place) => steps[place].at, Math.floor(state.cursor) + 1) - 1];
}

function goToStep(step) {
  play(false);
  state.chosenStep = step;
  goTo(step.at);
}

/** Returns the next or the previous step that passes the panel's filters. Between two steps, the previous one is the current one. */
function neighbourStep(direction) {
  const { steps } = stepModel();
  const current = currentStep();
  const node = element("step-node").value;
  const skipsIdle = element("step-changes").checked;
  const first = direction < 0 && current?.at < state.cursor ? current.number : (current?.number ?? -1) + direction;
  for (let number = first; number >= 0 && number < steps.length; number += direction) {
    const step = steps[number];
    if ((!node || step.node === node) && (!skipsIdle || step.changes.length || step === stepModel().failingStep)) return step;
  }
  return null;
}

function moveByStep(direction) {
  const step = trace.student_steps && neighbourStep(direction);
  if (step) goToStep(step);
}

/** Prepares the panel, which only the trace of a project has. */
function buildStepPanel() {
  if (!trace.student_steps) return;
  document.body.classList.add("has-steps");
  element("steps").hidden = false;
  element("step-node").append(new Option(t("steps.allNodes"), ""), ...model.nodes.map((node) => new Option(node, node)));
  element("step-previous").addEventListener("click", () => moveByStep(-1));
  element("step-next").addEventListener("click", () => moveByStep(1));
  element("step-why").addEventListener("click", () => currentStep() && showStepCauses(currentStep()));
  element("step-toggle").addEventListener("click", () => {
    const isCollapsed = element("steps").classList.toggle("collapsed");
    element("step-toggle").setAttribute("aria-expanded", String(!isCollapsed));
  });
  if (model.violations.length) showFailureCauses(model.violations[0]);
}

function drawStepPanel() {
  if (!trace.student_steps) return;
  const { steps, tableRows, failingStep } = stepModel();
  const step = currentStep();
  element("step-number").textContent = t("steps.number", { number: step ? step.number + 1 : 0, count: steps.length });
  patchChildren(element("step-text"), step ? [
    tag("div", {}, step === failingStep && badge("problem", t("steps.failing")), stepHeading(step), " ", tag("code", {}, step.message?.text),
      step.message && tag("span", { class: "times" }, messageTimes(step))),
    sentMessages(step),
  ] : []);
  const isDown = (node) => step?.node !== node && model.outageAt(node, state.cursor)?.[2] === "down";
  const columnClass = (node) => classes(node === step?.node && "stepping", isDown(node) && "down");
  const heading = (node) => tag("th", { class: columnClass(node), style: `color: ${nodeTextColour(node)}`, scope: "col" },
    node, isDown(node) && badge("problem", t("state.down")));
  const shownRows = [...tableRows].filter(([, keys]) => step && (step.hasAttributes || keys[0].isOnDisk));
  patchChildren(element("attributes"), [
    tag("thead", {}, tag("tr", {}, tag("td", {}), model.nodes.map(heading))),
    tag("tbody", {}, shownRows.map(([name, keys]) => tag("tr", { class: classes(keys[0].isOnDisk && "disk"), "data-name": name },
      tag("th", { scope: "row" }, name),
      model.nodes.map((node) => tag("td", { class: columnClass(node), "data-node": node }, keys.map((key) => valueButton(key, node, step))))))),
  ]);
  element("step-limit").hidden = step?.hasAttributes ?? true;
}

/** Returns a value of a node after a step, as a button that goes to the step that set it. */
function valueButton(key, node, step) {
  const history = key.history.get(node);
  const change = history[lowerBound(history.length, (place) => history[place].step.number, step.number + 1) - 1];
  if (change?.after === undefined) return null;
  const isChanged = change.step === step;
  const title = t("steps.setAt", { name: key.label, at: seconds(change.step.at) });
  return tag("button", { class: classes(key.item && "item", isChanged && "changed"), title, onclick: () => goToStep(change.step) },
    key.item && tag("i", {}, `${key.item}: `), isChanged && formerValue(change), change.after);
}

function formerValue({ before, after }) {
  return before !== undefined && before !== after && before.length <= LONGEST_FORMER_VALUE && [tag("del", {}, before), " → "];
}

/** Returns the node of a step and what started the step, without the message's text. */
function stepHeading(step) {
  const host = (name) => tag("b", { style: `color: ${nodeTextColour(name)}` }, name);
  if (step.message) return [host(step.message.from), " → ", host(step.node)];
  return [host(step.node), " ", step.timer === undefined ? t("steps.starts") : t("steps.timer", { name: step.timer })];
}

function messageTimes({ at, message, isLate }) {
  return [
    isLate && badge("late", t("steps.late", { ms: Math.floor((at - message.sentAt) / 1000) })),
    t("steps.times", { sent: seconds(message.sentAt), received: seconds(at) }),
  ];
}

/** Returns a line for each message that a step has sent. Equal messages share a line. */
function sentMessages({ sent, sentCount }) {
  const receivers = new Map();
  for (const { to, text } of sent) receivers.set(text, [...receivers.get(text) ?? [], to]);
  return [
    [...receivers].map(([text, hosts]) => tag("div", { class: "sent" }, t("steps.sends", { hosts: hosts.join(", ") }), " ", tag("code", {}, text))),
    sentCount > sent.length && tag("div", { class: "sent" }, t("steps.sendsMore", { count: sentCount - sent.length })),
  ];
}
