"use strict";
// The page for labs: a task, a text area for the solution, and the grader's report. The URL names the lab, as in `labs.html#vote`.

const INDENT = "    ";
const editor = {
  lab: null,
  worker: firstWorker,
  watchdog: null, // The timer that stops a check without progress. It is null while no check runs.
  // The grader stops an endless loop by counting lines, but it cannot interrupt one operation, such as `10 ** 10 ** 10`.
  limitsS: { firstChecks: 30, simulations: 300 },
};

function showStatus(text, className = "") {
  Object.assign(element("status"), { textContent: text, className });
}

// Editing

function draftKey() {
  return `raftkafka.lab.${editor.lab.name}`;
}

function saveDraft() {
  try {
    localStorage.setItem(draftKey(), element("source").value);
  } catch {
    showStatus(t("editor.notSaved"), "error");
  }
}

function storedDraft() {
  try {
    return localStorage.getItem(draftKey());
  } catch {
    return null;
  }
}

/** Indents with Tab, and keeps the indentation after Enter. Unlike a change of `value`, `execCommand` keeps the undo history. */
function onEditorKey(event) {
  const { value, selectionStart, selectionEnd } = event.target;
  const leaves = editor.previousKey === "Escape";
  editor.previousKey = event.key;
  if (event.isComposing) return;
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
    startCheck();
  } else if (event.key === "Enter") {
    const line = value.slice(0, selectionStart).split("\n").at(-1);
    document.execCommand("insertText", false, `\n${/^ */.exec(line)[0]}${line.trimEnd().endsWith(":") ? INDENT : ""}`);
  } else if (event.key === "Tab" && !event.shiftKey && !leaves && selectionStart === selectionEnd) {
    document.execCommand("insertText", false, INDENT);
  } else {
    return;
  }
  event.preventDefault();
}

function showLineNumber() {
  const { value, selectionStart } = element("source");
  element("line").textContent = t("editor.line", { line: value.slice(0, selectionStart).split("\n").length });
}

function downloadSolution() {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([element("source").value], { type: "text/x-python" }));
  link.download = editor.lab.file;
  link.click();
  URL.revokeObjectURL(link.href);
}

function resetSolution() {
  if (!window.confirm(t("editor.confirmReset"))) return;
  element("source").value = editor.lab.starter;
  saveDraft();
}

// Checking

function startCheck() {
  if (editor.watchdog !== null) return;
  element("check").disabled = true;
  element("stop").hidden = false;
  element("report").textContent = "";
  element("result").hidden = element("failed-run").hidden = true;
  showStatus(t("editor.starting"));
  editor.watchdog = 0; // Python may take any time to download.
  editor.worker.onmessage = ({ data }) => (data.failed ? endCheck(t("editor.failed", { error: data.failed }), "error") : onGraderMessage(JSON.parse(data.json)));
  editor.worker.postMessage({ lab: editor.lab.name, source: element("source").value, language });
}

function expectProgress(seconds) {
  clearTimeout(editor.watchdog);
  editor.watchdog = setTimeout(() => endCheck(t("editor.timeout", { seconds }), "error"), seconds * 1000);
}

function onGraderMessage(message) {
  if (message.kind === "started") {
    showStatus(t("editor.checking"));
    expectProgress(editor.limitsS.firstChecks);
  } else if (message.kind === "progress") {
    element("result").hidden = false;
    element("report").append(`${message.line}\n`);
    expectProgress(editor.limitsS.simulations);
  } else {
    endCheck(`${t("editor.score", message)}${message.summary ? `. ${message.summary}` : ""}`, message.status);
    element("result").hidden = false;
    element("report").textContent = message.text;
    if (message.trace) showFailedRun(message.trace);
  }
}

/** Ends a check. The next one gets a new Python, because a student's code can change any module. */
function endCheck(status, className) {
  clearTimeout(editor.watchdog);
  editor.watchdog = null;
  editor.worker.terminate();
  editor.worker = newWorker();
  element("check").disabled = false;
  element("stop").hidden = true;
  showStatus(status, className);
}

async function showFailedRun(failed) {
  const page = await (await fetch("viewer.txt")).text();
  element("failed-run").srcdoc = page.replace("{{data}}", () => JSON.stringify(failed).replaceAll("<", "\\u003c"));
  element("failed-run").hidden = false;
}

// The page

/** Lays out a task, which is plain text for a terminal: headings, paragraphs, lists, and indented lines with a name and its meaning. */
function taskElements(task) {
  const lines = task.replace(/^( +- .*| {4}\S+ {2,}.*)((?:\n {4,}(?!- |\S+ {2,})\S.*)+)/gm, (_, first, rest) => first + rest.replace(/\n +/g, " "))
    .replace(/^(\S.*)\n(?=\S)/gm, "$1 ").split("\n").filter((line) => line.trim());
  return lines.map((line) => {
    const [, name, meaning] = /^ {4}(\S+) {2,}(.*)/.exec(line) ?? [];
    if (name) return tag("dl", {}, tag("dt", {}, name), tag("dd", {}, meaning));
    if (/^ +- /.test(line)) return tag("ul", {}, tag("li", {}, line.replace(/^ +- /, "")));
    return tag(line.startsWith(" ") ? "pre" : line.length < 20 && !/[.:]$/.test(line) ? "h3" : "p", {}, line);
  });
}

function openLab() {
  if (editor.watchdog !== null) endCheck("");
  const labs = LABS.map((lab) => lab[language]);
  editor.lab = labs.find((lab) => `#${lab.name}` === window.location.hash) ?? labs[0];
  element("lab-name").value = editor.lab.name;
  element("task-title").textContent = document.title = editor.lab.title;
  patchChildren(element("task-text"), taskElements(editor.lab.task));
  element("source").value = storedDraft() ?? editor.lab.starter;
  element("other-language").href = `?lang=${language === "ko" ? "en" : "ko"}#${editor.lab.name}`;
  element("result").hidden = true;
  showStatus("");
}

writeTexts();
element("to-lessons").href = `index.html?lang=${language}`;
element("lab-name").append(...LABS.map((lab) => new Option(lab[language].title, lab[language].name)));
element("lab-name").addEventListener("change", (event) => (window.location.hash = event.target.value));
element("source").setAttribute("aria-label", t("editor.source"));
element("source").addEventListener("keydown", onEditorKey);
element("source").addEventListener("input", saveDraft);
for (const name of ["keyup", "click"]) element("source").addEventListener(name, showLineNumber);
element("check").addEventListener("click", startCheck);
element("stop").addEventListener("click", () => endCheck(t("editor.stopped")));
element("download").addEventListener("click", downloadSolution);
element("reset").addEventListener("click", resetSolution);
window.addEventListener("hashchange", openLab);
openLab();
