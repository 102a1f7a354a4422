"use strict";
// Remembers which lessons the learner has finished, and lists the lessons. The build writes their names and titles to `COURSE`.

const unsavedLessons = new Set(); // The finished lessons that the browser's storage did not accept. They count until the page is closed.

/** Returns the key of a lesson. Each lesson has its own, so that two tabs never overwrite each other's progress. */
function finishedKey({ name }) {
  return `raftkafka.finished.${name}`;
}

function isFinished(lesson) {
  return unsavedLessons.has(lesson.name) || readStored("localStorage", finishedKey(lesson)) !== null;
}

function markFinished(lesson) {
  if (isFinished(lesson)) return;
  if (!writeStored("localStorage", finishedKey(lesson), "yes")) unsavedLessons.add(lesson.name);
  window.dispatchEvent(new Event("lessonprogress"));
}

function forgetProgress() {
  unsavedLessons.clear();
  for (const lesson of COURSE) writeStored("localStorage", finishedKey(lesson), null);
  window.dispatchEvent(new Event("lessonprogress"));
}

/** Calls `show` now, and whenever this tab or another one may have changed the progress. */
function followProgress(show) {
  for (const type of ["lessonprogress", "storage", "pageshow"]) window.addEventListener(type, show);
  show();
}

/** Returns the first lesson of the course that the learner has not finished, or undefined. */
function firstUnfinished() {
  return COURSE.find((lesson) => !isFinished(lesson));
}

/** Returns the address of a place in this page. It keeps a language that the current address has chosen after its `#`. */
function placeAddress(place) {
  const requested = /[#&](lang=\w\w)/.exec(window.location.hash)?.[1];
  return `#${[place, requested].filter(Boolean).join("&")}`;
}

function lessonStartAddress({ name }) {
  return placeAddress(`lesson=${encodeURIComponent(name)}`);
}

function labsAddress() {
  return `labs.html?lang=${language}`;
}

/** Describes the list of all lessons, grouped by unit. It marks the finished ones. */
function lessonList() {
  const units = [];
  for (const lesson of COURSE) {
    if (lesson.unit[language] !== units.at(-1)?.title) units.push({ title: lesson.unit[language], lessons: [] });
    units.at(-1).lessons.push(lesson);
  }
  const line = (lesson) => tag("li", {}, tag("a", { href: lessonStartAddress(lesson) }, lesson.title[language]),
    isFinished(lesson) && [" ", tag("span", { class: "finished" }, `✓ ${t("lesson.finished")}`)]);
  return units.map(({ title, lessons }) => tag("div", { class: "unit" }, title && tag("h2", {}, title), tag("ul", {}, lessons.map(line))));
}
