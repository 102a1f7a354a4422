"use strict";
// "Why?" in a project, where the causes are recorded and need not be guessed. `projects/causes.py` selects those of a failure.

const LONGEST_MESSAGE_CHAIN = 6;

/** Shows the causes of an event of a project. Returns false if no step of a student's node explains it. */
function showRecordedCauses(event) {
  if (!trace.student_steps) return false;
  if (event.what === "VIOLATION") {
    showFailureCauses(event);
    revealWhy();
    return true;
  }
  const isItsStep = (step) => step?.at === event.at && step.node === event.who;
  const step = event.what !== "fault" && [currentStep(), ...stepModel().steps].find(isItsStep);
  if (step) showStepCauses(step);
  return Boolean(step);
}

function showFailureCauses(violation) {
  const { steps, failures } = stepModel();
  const { chain, is_in_step: isInStep } = failures[model.violations.indexOf(violation)];
  const causes = chain.map(([number, labels]) => ({ step: steps[number], changes: steps[number].changes.filter(({ key }) => labels.includes(key.label)) }));
  const goToFailure = () => (isInStep ? goToStep(causes.at(-1).step) : goTo(violation.at));
  const failure = tag("button", { class: "VIOLATION", onclick: goToFailure }, tag("span", {}, seconds(violation.at)), violation.shown);
  showChain(causes, "why.failureHint", tag("li", {}, failure));
}

/** Shows the step that sent the message of a step, the step that sent that one's message, and so on. */
function showStepCauses(last) {
  const { steps, failingStep } = stepModel();
  if (last === failingStep) {
    showFailureCauses(model.violations[0]);
  } else {
    const causes = [];
    for (let step = last; step && causes.length < LONGEST_MESSAGE_CHAIN; step = steps[step.message?.sender]) {
      causes.unshift({ step, changes: step.changes.filter(({ before, after }) => after !== undefined && after !== before) });
    }
    showChain(causes, "why.stepHint");
  }
  revealWhy();
}

function showChain(causes, hint, ending) {
  const list = element("why-list");
  list.className = "chain";
  list.replaceChildren(); // The entries of another list have click listeners, which patching would keep.
  patchChildren(list, [causes.map(causeEntry), ending]);
  element("why-hint").textContent = t(hint);
  element("why").hidden = false;
  markCurrentCause();
}

function causeEntry({ step, changes }) {
  const epoch = model.replicas.has(QUORUM) ? t("steps.term", { term: step.epoch }) : t("epoch", { epoch: step.epoch });
  const times = step.message ? `${seconds(step.message.sentAt)}–${seconds(step.at)}` : seconds(step.at);
  return tag("li", {}, tag("button", { class: classes("cause", step.isLate && "late"), "data-step": step.number, onclick: () => goToStep(step) },
    tag("div", {}, tag("small", { title: t("steps.epochHint", { node: step.node }) }, epoch), tag("span", {}, times), stepHeading(step)),
    step.message && tag("code", {}, step.message.text),
    step.isLate && tag("div", { class: "times" }, messageTimes(step)),
    changes.map((change) => tag("div", { class: "change" }, `${change.key.label}: `, formerValue(change), change.after))));
}

function markCurrentCause() {
  for (const entry of element("why-list").querySelectorAll(".cause")) {
    entry.classList.toggle("now", Number(entry.dataset.step) === currentStep()?.number);
  }
}
