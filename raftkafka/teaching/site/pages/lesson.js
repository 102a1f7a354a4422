"use strict";
// Shows a lesson next to the timeline: its introduction, its runs, and the steps of the current run.

const SHORTEST_US = 3_000;
const LONGEST_US = 400_000;

/** Shows the introduction of a lesson at once and runs one part. The steps appear when the run has finished. */
function openLesson(number, part) {
  showLesson(number, part);
  simulate({ seed: 0, profile: "", broken: [], ignored_invariants: [], settings: {}, plan: [] }, { lesson: { number, part } });
}

/** Builds the list of lessons. */
function buildLessons() {
  const box = document.createElement("details");
  box.id = "lessons";
  const list = document.createElement("ol");
  list.append(...SITE.lessons[language].map(({ title }, index) => {
    const line = document.createElement("li");
    const link = textElement("a", title);
    link.href = `#lesson=${index + 1}`;
    line.append(link);
    return line;
  }));
  box.append(textElement("summary", t("lesson.all")), list);
  return box;
}

function closeLesson() {
  element("lesson").hidden = true;
  document.body.classList.remove("teaching");
  element("caption").replaceChildren();
}

/** Shows the title, the `ask` line and the introduction, which do not depend on the run. */
function showLesson(number, part) {
  const lesson = SITE.lessons[language][number - 1];
  if (!lesson) {
    closeLesson();
    return;
  }
  element("lessons").open = false;
  document.body.classList.add("teaching");
  const parts = textElement("div", "", "buttons");
  parts.append(...lesson.parts.map(({ title }, index) => {
    const button = actionButton(title, () => openLesson(number, index));
    button.setAttribute("aria-pressed", String(index === part));
    return button;
  }));
  const steps = document.createElement("ol");
  steps.id = "lesson-steps";
  const after = textElement("div", "");
  after.id = "lesson-after";
  const box = element("lesson");
  box.hidden = false;
  box.replaceChildren(textElement("h2", `${number}. ${lesson.title}`), textElement("p", lesson.ask, "ask"), ...(lesson.parts.length > 1 ? [parts] : []),
    textElement("p", lesson.parts[part].text), steps, after);
}

/** Shows the current step below the timeline, with previous and next buttons, for phones that have no room for a side panel. */
function showCaption(steps, index, showStep) {
  const caption = element("caption");
  const to = (place, text, name) => {
    const button = actionButton(text, () => showStep(place));
    button.disabled = !steps[place];
    label(button, t(name));
    return button;
  };
  caption.replaceChildren(to(index - 1, "‹", "stepBack"), textElement("span", steps[index].text), to(index + 1, "›", "stepOn"));
}

function showRelevantLogs(steps) {
  for (const { who } of steps) if (model.clients.includes(who)) state.kinds[model.roleOf(who)] = true;
  buildFilters();
  const texts = steps.map(({ event }) => `${model.events[event].where} ${model.events[event].text} `).join("");
  const logs = model.subjects.filter((subject) => new RegExp(`\\b${subject}\\b`).test(texts));
  if (!logs.some((subject) => subject !== "quorum")) return;
  for (const subject of model.subjects) state.shown[subject] = subject === "quorum" || logs.includes(subject);
  buildSubjects();
}

/** Lists the steps as buttons that move the cursor, and shows the first step. */
function showSteps({ steps, closing }) {
  const { number, part } = site.lesson;
  const { parts } = SITE.lessons[language][number - 1];
  showRelevantLogs(steps);
  const showStep = (index) => {
    const event = model.events[steps[index].event];
    const { at } = event;
    const since = causesOf(event).map((each) => (each.event || each.message)?.at ?? each.outage[0]).find((each) => each < at);
    const span = Math.min(LONGEST_US, Math.max(SHORTEST_US, (at - (since ?? 0)) * 1.3));
    const share = since === undefined ? 0.25 : 0.75; // Show the time before an event that has a cause, and the time after an external event.
    goTo(at);
    showRange(at - span * share, at + span * (1 - share));
    element("lesson-steps").childNodes.forEach((line, place) => line.classList.toggle("now", place === index));
    showCaption(steps, index, showStep);
  };
  element("lesson-steps").replaceChildren(...steps.map((step, index) => {
    const line = document.createElement("li");
    const button = actionButton("", () => {
      showStep(index);
      if (window.innerWidth <= 900) element("diagram").scrollIntoView({ behavior: "smooth" });
    });
    button.append(textElement("span", `${seconds(model.events[step.event].at, 3)} s`), step.text);
    line.append(button);
    return line;
  }));
  const after = [textElement("p", closing)];
  const next = SITE.lessons[language][number];
  if (part + 1 < parts.length) after.push(actionButton(`${parts[part + 1].title} →`, () => openLesson(number, part + 1), "primary"));
  else if (next) {
    const link = textElement("a", `${number + 1}. ${next.title} →`);
    link.href = `#lesson=${number + 1}`;
    after.push(link);
  }
  element("lesson-after").replaceChildren(...after);
  if (site.isUntouched) {
    play(false);
    showStep(0);
  }
}
