"use strict";
// The page for labs. It opens a lab, stores the student's code, and connects the controls. The URL names the lab, as in `labs.html#vote`.

const editor = {
  labs: LABS.map((lab) => lab[language]),
  lab: null,
  code: new CodeEditor(element("code"), onEdit),
  unsaved: new Map(), // The code that the browser's storage did not accept, by the name of its lab.
  isAdopting: false,
};

/** Shows a message above the code, or removes it if the text is empty. */
function showNotice(text) {
  element("notice").hidden = !text;
  element("notice-text").textContent = text;
}

/** Returns the key of a lab's code. Every release has stored the plain text under this key. */
function draftKey(lab) {
  return `raftkafka.lab.${lab.name}`;
}

function stageKey(lab) {
  return `raftkafka.stage.${lab.name}`;
}

function draftOf(lab) {
  return editor.unsaved.get(lab.name) ?? readStored("localStorage", draftKey(lab)) ?? lab.starter;
}

function onEdit() {
  const { lab, code, unsaved } = editor;
  if (editor.isAdopting || writeStored("localStorage", draftKey(lab), code.text)) {
    unsaved.delete(lab.name);
  } else {
    unsaved.set(lab.name, code.text);
    showNotice(t("editor.notSaved"));
  }
  showWhetherOutdated();
}

/** Adopts the code that another tab has stored. Otherwise the next key that is pressed here would overwrite it. */
function adoptStoredDraft() {
  const stored = readStored("localStorage", draftKey(editor.lab));
  if (stored === null || stored === editor.code.text || editor.unsaved.has(editor.lab.name)) return;
  editor.isAdopting = true; // Writing it back could overwrite the next edit in the other tab.
  editor.code.replace(stored);
  editor.isAdopting = false;
  showNotice(t("editor.changedElsewhere"));
}

// Files

async function openFiles(files) {
  showCode();
  try {
    if (files.length !== 1) throw new UnreadableFile(t("editor.oneFile"));
    const [file] = files;
    const { text, warning } = await readSolution(file);
    const lab = labOfSolution(text, file.name, editor.labs, editor.lab);
    if (!confirmOpening(file.name, text, lab)) return;
    window.location.hash = lab.name;
    openLab();
    showCode();
    showNotice(`${t("editor.opened", { file: file.name })} ${warning}`);
    editor.code.replace(text);
  } catch (error) {
    if (!(error instanceof UnreadableFile)) throw error;
    showNotice(error.message);
  }
}

/** Asks before a file leads to another lab or replaces the student's work. Returns whether to open it. */
function confirmOpening(file, text, lab) {
  const sentences = [];
  if (lab !== editor.lab) sentences.push(t("editor.otherLab", { file, lab: lab.title }));
  if (![lab.starter, text].includes(draftOf(lab))) sentences.push(t("editor.replacesCode", { lab: lab.title }));
  return sentences.length === 0 || window.confirm([...sentences, t("editor.confirmOpen", { file })].join("\n\n"));
}

function downloadSolution() {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([editor.code.text], { type: "text/x-python" }));
  link.download = editor.lab.file;
  link.click();
  URL.revokeObjectURL(link.href);
}

function resetSolution() {
  if (window.confirm(t("editor.confirmReset"))) editor.code.replace(editor.lab.starter);
}

// The page

/** Opens the lab that the URL names, unless it is already open. */
function openLab() {
  const lab = editor.labs.find(({ name }) => [name, encodeURI(name)].includes(window.location.hash.slice(1))) ?? editor.labs[0];
  if (lab === editor.lab) return;
  if (grading.isRunning) stopGrading("");
  editor.lab = lab;
  document.title = lab.title;
  element("lab-name").value = lab.name;
  element("file-name").textContent = lab.file;
  element("other-language").href = `?lang=${language === "ko" ? "en" : "ko"}#${lab.name}`;
  editor.code.load(draftOf(lab));
  showStages(lab);
  showTask(lab);
  showNotice("");
  clearResults();
  loadRunList();
}

function showStages(lab) {
  const stored = Number(readStored("localStorage", stageKey(lab)));
  const options = [t("editor.allStages"), ...lab.stages].map((title, number) => new Option(title, number, false, number === stored));
  element("stage").replaceChildren(...options);
  element("stage").hidden = lab.stages.length === 0;
}

function onShortcut(event) {
  if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey) || event.isComposing) return;
  event.preventDefault();
  event.stopPropagation(); // CodeMirror would insert a line.
  if (event.shiftKey) startSingleRun();
  else startCheck();
}

/** Handles shortcuts and dropped files. The viewer's frame is a window of its own, so it needs this too. */
function listenToWindow(target) {
  target.addEventListener("keydown", onShortcut, { capture: true });
  acceptDroppedFiles(target, openFiles);
}

function listenToControls() {
  const buttons = {
    check: startCheck,
    rerun: startSingleRun,
    stop: () => stopGrading(t("editor.stopped")),
    find: () => editor.code.openSearch(),
    open: () => element("file").click(),
    download: downloadSolution,
    reset: resetSolution,
    "notice-close": () => showNotice(""),
  };
  for (const [id, action] of Object.entries(buttons)) element(id).addEventListener("click", action);
  element("lab-name").addEventListener("change", ({ target }) => (window.location.hash = target.value));
  element("stage").addEventListener("change", ({ target }) => writeStored("localStorage", stageKey(editor.lab), target.value));
  element("runs").addEventListener("change", saveRunList);
  element("file").addEventListener("change", ({ target }) => {
    const files = [...target.files];
    target.value = ""; // Without this, choosing the same file again would cause no event.
    if (files.length) openFiles(files);
  });
  window.addEventListener("hashchange", openLab);
  for (const type of ["storage", "pageshow"]) window.addEventListener(type, adoptStoredDraft);
  window.addEventListener("beforeunload", (event) => {
    if (editor.unsaved.size) event.preventDefault();
  });
}

writeTexts();
element("to-lessons").href = `index.html?lang=${language}`;
element("lab-name").append(...editor.labs.map((lab) => new Option(lab.title, lab.name)));
openLab();
listenToControls();
listenToPanels();
listenToWindow(window);
