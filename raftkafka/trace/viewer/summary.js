"use strict";
// The page's heading and the summary of a finished run.

function buildHead() {
  element("title").textContent = localized(trace).title;
  element("command").textContent = element("command").title = trace.command;
  element("command").hidden = !trace.command;
  const verdict = element("verdict");
  const isBroken = trace.violations.length > 0;
  const lost = trace.figures?.lost ?? 0;
  const passed = lost ? t("verdict.lost", { lost }) : t("verdict.good");
  verdict.textContent = isBroken ? t("verdict.broken") : trace.verdict === "good" ? passed : t(`verdict.${trace.verdict}`);
  verdict.title = localized(trace).summary;
  verdict.className = isBroken ? "broken" : lost ? "lossy" : "";
  verdict.hidden = !trace.verdict;
}

/** Returns a paragraph that starts with a bold label. */
function sentence(head, text, className) {
  const made = textElement("p", "", className);
  made.append(textElement("b", `${head} `), text);
  return made;
}

/** Formats a fault of a plan, such as `1200 ms +300 kill n2`, for display. A lab's trace gives the fault a `label` in its own words. */
function faultText(from, text, label) {
  const [, lasts, what] = /^\d+ ms \+(\d+) (.*)$/.exec(text) || [null, 0, text];
  return `${seconds(from, 1)} s  ${label ?? faultName(what)}${Number(lasts) ? `, ${Number(lasts) / 1000} s` : ""}`;
}

/** Builds the summary: the violation and the disabled safety rules, or the totals of a passing run, followed by the injected faults. */
function buildSummary() {
  const box = element("summary");
  box.hidden = !trace.figures;
  if (!trace.figures) return;
  const { violations: [first], rules } = localized(trace);
  box.className = first ? "broken" : trace.figures.lost ? "lossy" : "";
  const isPassedLab = trace.verdict === "passed";
  const goodHeading = isPassedLab ? "summary.passed" : "summary.good";
  const parts = [textElement("h2", t(first ? "summary.broken" : trace.figures.lost ? "summary.lossy" : goodHeading))];
  for (const rule of rules) {
    parts.push(sentence(t("summary.rule"), rule.sentence), sentence(t("summary.hazard"), rule.hazard));
  }
  if (first) {
    if (first.statement) parts.push(sentence(t("summary.promise"), first.statement));
    parts.push(textElement("p", first.text.split("\n").slice(0, 2).join(" "), "what"));
    if (first.before || first.after) parts.push(sentence(`${t("summary.before")}:`, first.before), sentence(`${t("summary.after")}:`, first.after));
    const violation = model.violations[0];
    const buttons = textElement("div", "", "buttons");
    buttons.append(actionButton(t("summary.moment"), showMoment, "primary"), actionButton(t("why"), () => violation && showWhy(violation)));
    parts.push(buttons);
  } else if (!isPassedLab) {
    parts.push(textElement("p", t(trace.figures.lost ? "summary.lost" : "summary.figures", trace.figures)));
  }
  if (trace.faults.length) {
    const list = document.createElement("ul");
    for (const [from, , , , text, label] of trace.faults.slice(0, 12)) {
      const line = document.createElement("li");
      line.append(actionButton(faultText(from, text, label), () => goTo(from)));
      list.append(line);
    }
    parts.push(textElement("p", t("summary.faults"), "done"), list);
  } else if (!first) {
    parts.push(textElement("p", t("summary.nothing"), "done"));
  }
  box.replaceChildren(...parts);
}
