"use strict";
// The layout of the page for labs: the tabs beside the code, the divider, and the task.

const CODE_PERCENT = { initial: 48, min: 20, max: 75, step: 4 };
const narrowScreen = window.matchMedia("(max-width: 900px)"); // As in `labs.css`.

/** Selects the panel with this id. */
function showPanel(id) {
  for (const tab of element("tabs").children) {
    const panel = element(tab.getAttribute("aria-controls"));
    tab.setAttribute("aria-selected", panel.id === id);
    panel.classList.toggle("selected", panel.id === id);
  }
}

/** Makes sure that the code is visible. */
function showCode() {
  setEnlarged(false);
  if (narrowScreen.matches) showPanel("work");
}

function setEnlarged(isEnlarged) {
  document.body.classList.toggle("enlarged", isEnlarged);
  element("enlarge").setAttribute("aria-pressed", isEnlarged);
}

function setCodeWidth(percent) {
  const limited = Math.min(Math.max(percent, CODE_PERCENT.min), CODE_PERCENT.max);
  document.documentElement.style.setProperty("--code-width", `${limited}%`);
  element("divider").setAttribute("aria-valuenow", Math.round(limited));
}

function listenToPanels() {
  for (const tab of element("tabs").children) tab.addEventListener("click", () => showPanel(tab.getAttribute("aria-controls")));
  element("enlarge").addEventListener("click", () => setEnlarged(!document.body.classList.contains("enlarged")));
  narrowScreen.addEventListener("change", () => {
    if (element("work").classList.contains("selected")) showPanel("task"); // A wide screen has no tab for the code.
  });
  const divider = element("divider");
  divider.addEventListener("pointerdown", (event) => divider.setPointerCapture(event.pointerId));
  divider.addEventListener("pointermove", (event) => {
    if (divider.hasPointerCapture(event.pointerId)) setCodeWidth((100 * event.clientX) / window.innerWidth);
  });
  divider.addEventListener("keydown", (event) => {
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (direction) setCodeWidth(Number(divider.getAttribute("aria-valuenow")) + direction * CODE_PERCENT.step);
  });
  setCodeWidth(CODE_PERCENT.initial);
}

function showTask(lab) {
  element("task-title").textContent = lab.title;
  patchChildren(element("task-text"), taskElements(lab.task));
  element("task").scrollTop = 0;
  showPanel("task");
}

/** Lays out a task, which is plain text for a terminal: headings, paragraphs, lists, and indented lines with a name and its meaning. */
function taskElements(task) {
  const lines = task.replace(/^( +- .*| {4}\S+ {2,}.*)((?:\n {4,}(?!- |\S+ {2,})\S.*)+)/gm, (_, first, rest) => first + rest.replace(/\n +/g, " "))
    .replace(/^(\S.*)\n(?=\S)/gm, "$1 ").split("\n").filter((line) => line.trim());
  return lines.map((line) => {
    const [, name, meaning] = /^ {4}(\S+) {2,}(.*)/.exec(line) ?? [];
    if (name) return tag("dl", {}, tag("dt", {}, name), tag("dd", {}, meaning));
    if (/^ +- /.test(line)) return tag("ul", {}, tag("li", {}, line.replace(/^ +- /, "")));
    return tag(line.startsWith(" ") ? "pre" : line.length < 45 && !/[.:]$/.test(line) ? "h3" : "p", {}, line);
  });
}
