"use strict";
// The list of runs that a student can repeat, each with its latest result. It outlasts edits and a reload, but not the browser's tab.

/** Each run is `{ name, stage, passed }`. `passed` is undefined until the run has been played. */
let knownRuns = [];

function runListKey() {
  return `raftkafka.runs.${editor.lab.name}`;
}

function loadRunList() {
  const stored = JSON.parse(readStored("sessionStorage", runListKey()));
  knownRuns = stored?.runs ?? editor.lab.cases;
  showRunList(stored?.selected);
}

/** Enters the results of a report, and selects the run that it shows. Runs that it has not played keep their results. */
function updateRunList(report) {
  const played = new Map(report.runs.map((run) => [run.name, run]));
  const runs = new Map([...knownRuns.map((run) => [run.name, run]), ...played]);
  if (report.case === null) {
    // A graded stage starts afresh. Otherwise the list would keep failures that the grader no longer finds.
    const gradedStages = new Set(report.runs.map((run) => run.stage));
    for (const run of knownRuns) if (gradedStages.has(run.stage) && !played.has(run.name)) runs.delete(run.name);
  }
  knownRuns = [...runs.values()];
  showRunList(report.case ?? report.explained_run ?? element("runs").value);
  saveRunList();
}

function saveRunList() {
  writeStored("sessionStorage", runListKey(), JSON.stringify({ runs: knownRuns, selected: element("runs").value }));
}

function showRunList(selectedName) {
  const optionsOf = (stage) => knownRuns.filter((run) => run.stage === stage).map((run) => new Option(runLabel(run), run.name, false, run.name === selectedName));
  const groups = editor.lab.stages.map((title, index) => {
    const group = document.createElement("optgroup");
    group.label = title;
    group.append(...optionsOf(index + 1));
    return group;
  });
  element("runs").replaceChildren(...optionsOf(null), ...groups);
  element("run-bar").hidden = knownRuns.length === 0;
}

function runLabel({ name, passed }) {
  if (passed === undefined) return name;
  return `${passed ? "✓" : "✗"} ${t(passed ? "editor.runPassed" : "editor.runFailed", { name })}`;
}
