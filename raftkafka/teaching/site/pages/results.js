"use strict";
// Shows what the grader has found: the status line, the report with links to the code, and the run in the viewer.

const TERMINAL_WIDTH = { ascii: 100, korean: 66, event: 120 }; // As in `labs/report.py` and `labs/projects/explanation.py`.
const EVENT_MARGIN = /^. +\d+\.\d+ s {2}\S* +/; // The time and the node with which an event begins.
const DETAIL_MARGIN = /^ {21}\S/; // A value or a line of code below an event.

let shownTrace = null;

/** Shows a status. `details` are texts and elements that follow its bold beginning. */
function showStatus(text, className = "", ...details) {
  element("status").className = className;
  element("status-bar").tabIndex = text ? 0 : -1; // A long status scrolls, also with the keyboard.
  element("status").replaceChildren(...(text ? [textElement("b", text), ...details.flatMap((detail) => [" ", detail])] : []));
}

function clearResults() {
  showStatus("");
  element("report").replaceChildren();
  element("outdated").hidden = true;
  showTraceInViewer(null);
}

/** Adds rows of the score table while the grader works. */
function showProgress(text) {
  const panel = element("result");
  const isAtEnd = panel.scrollTop + panel.clientHeight >= panel.scrollHeight - 2;
  element("report").append(...reportLines(`${text}\n`));
  if (isAtEnd) panel.scrollTop = panel.scrollHeight;
}

/** Shows a finished report. `headline` is its score, or the outcome of its single run. */
function showReport(report, headline) {
  const details = [];
  const line = report.flagged_line ?? failingLineIn(report.text);
  if (line !== null) {
    editor.code.markLine(line);
    details.push(lineLink(t("editor.line", { line }), line));
  }
  showStatus(headline, report.status, ...details, textElement("span", report.summary, "cause"));
  element("report").replaceChildren(...reportLines(report.text));
  element("result").scrollTop = 0;
  element("report").querySelector(".heading")?.scrollIntoView();
  showTraceInViewer(report.trace);
  showWhetherOutdated();
}

function showWhetherOutdated() {
  element("outdated").hidden = !element("report").querySelector("span") || grading.isRunning || !editor.code.hasChangedSinceCheck;
}

/** Returns the rows of a report. Lines that the grader has wrapped for a terminal share a row, which wraps at the width of the panel. */
function reportLines(text) {
  const lines = text.split(/(?<=\n)/);
  const rows = [];
  lines.forEach((line, index) => {
    const row = rows.at(-1);
    if (row && isContinuation(line, lines[index - 1], row.textContent)) {
      const indentation = /^ */.exec(line)[0];
      row.lastChild.data = row.lastChild.data.slice(0, -1);
      row.append(textElement("span", `\n${indentation}`, "soft-break"), line.slice(indentation.length));
    } else {
      rows.push(reportRow(line));
    }
  });
  return rows;
}

/** Returns whether a line continues the event or the paragraph in `rowText`, whose last line is `previous`. */
function isContinuation(line, previous, rowText) {
  if (EVENT_MARGIN.test(line) || DETAIL_MARGIN.test(line)) return false;
  const [, indentation, firstWord] = /^( *)(\S*)/.exec(line);
  const joinedLength = previous.length + firstWord.length; // A line that would have fitted into the previous one is separate on purpose.
  if (EVENT_MARGIN.test(rowText) || DETAIL_MARGIN.test(rowText)) return indentation.length > 2 && joinedLength > TERMINAL_WIDTH.event;
  const isParagraph = /^(?!--- )\S/.test(rowText) && /^\S/.test(line);
  return isParagraph && joinedLength > (/[가-힣]/.test(rowText + line) ? TERMINAL_WIDTH.korean : TERMINAL_WIDTH.ascii);
}

function reportRow(line) {
  const row = textElement("span", line, classes(line.startsWith("--- ") && "heading", /^( {2}FAIL|[>!] )/.test(line) && "wrong"));
  const [margin] = EVENT_MARGIN.exec(line) ?? /^ */.exec(line);
  row.style.setProperty("--hang", `${margin.length}ch`);
  const place = placeIn(line);
  if (place) row.replaceChildren(place.before, lineLink(place.text, place.number), place.after);
  return row;
}

/** Splits a line of a report that names a line of the student's file, such as `    raft.py:12: return x`. Returns null for any other. */
function placeIn(line) {
  const [, before, file, number, after] = /^( +)(.+?):(\d+)(:[^]*)$/.exec(line) ?? [];
  if (file !== editor.lab.file || !editor.code.hadLine(Number(number))) return null;
  return { before, text: `${file}:${number}`, number: Number(number), after };
}

/** Returns the number of the line at which the first failure of a report happened, or null. A stack ends with its innermost call. */
function failingLineIn(text) {
  let innermost = null;
  for (const line of text.split("\n")) {
    const place = DETAIL_MARGIN.test(line) ? null : placeIn(line); // An exception among the events only follows the failure.
    if (place) innermost = place.number;
    else if (innermost !== null) break;
  }
  return innermost;
}

function lineLink(text, number) {
  const link = textElement("a", text);
  link.href = `#${editor.lab.name}`;
  link.addEventListener("click", (event) => {
    event.preventDefault();
    showCode();
    editor.code.goToLine(number);
  });
  return link;
}

/** Opens a trace in the viewer's frame, or hides the frame if the trace is null. */
async function showTraceInViewer(trace) {
  const frame = element("failed-run");
  shownTrace = trace;
  frame.hidden = true;
  if (!trace) return;
  const response = await fetch("viewer.txt").catch(() => null);
  const page = response?.ok ? await response.text() : null;
  if (shownTrace !== trace) return; // Another check has started, or another lab was opened.
  if (page === null) {
    showNotice(t("editor.noViewer"));
    return;
  }
  // A new frame adds no entry to the browser's history, and never shows the previous run while it loads.
  const fresh = frame.cloneNode();
  fresh.srcdoc = page.replace("{{data}}", () => JSON.stringify(trace).replaceAll("<", "\\u003c"));
  fresh.hidden = false;
  fresh.addEventListener("load", () => {
    fresh.contentDocument.body.classList.add("embedded");
    listenToWindow(fresh.contentWindow);
  });
  frame.replaceWith(fresh);
}
