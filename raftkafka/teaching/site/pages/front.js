"use strict";
// The first screen. It runs before the viewer's scripts and the simulator have loaded, so it must not use them.

/** Returns whether the address names neither a lesson nor a run. */
function isAtFront() {
  return /^#?(lang=\w\w)?$/.test(window.location.hash);
}

function otherLanguage() {
  return LANGUAGES.find((each) => each !== language);
}

/** Offers the first lesson that the learner has not finished, or the labs after the last one. */
function showOffer() {
  const next = firstUnfinished();
  const finished = COURSE.filter(isFinished).length;
  const link = (href, key) => tag("a", { href }, t(key));
  element("start").href = next ? lessonStartAddress(next) : labsAddress();
  element("start").textContent = `${t(!next ? "front.toLabs" : finished ? "front.continue" : "front.start")} →`;
  element("start-hint").textContent = next ? next.title[language] : t("front.allFinished");
  patchChildren(element("front-links"), [
    link(placeAddress("sandbox"), "front.sandbox"), link(labsAddress(), "editor.title"), MANUAL && link(MANUAL, "site.manual"),
  ]);
  element("course").firstElementChild.textContent = t(finished ? "front.progress" : "front.lessons", { finished, count: COURSE.length });
  patchChildren(element("course-list"), lessonList());
  element("course-storage").hidden = !finished;
}

/** Shows either the first screen or the viewer, as the address says. */
function showScreen() {
  element("front").hidden = !isAtFront();
  if (!isAtFront()) return;
  document.title = `raftkafka: ${t("front.title")}`;
  showOffer();
}

writeTexts();
Object.assign(element("front-language"), { href: `?lang=${otherLanguage()}`, lang: otherLanguage(), hreflang: otherLanguage() });
element("forget").addEventListener("click", () => {
  if (!window.confirm(t("front.confirmForget"))) return;
  forgetProgress();
  element("start").focus(); // The button that had the focus is now hidden.
});
window.addEventListener("hashchange", () => {
  showScreen();
  window.scrollTo({ top: 0 });
  if (isAtFront()) element("front").querySelector("h1").focus();
});
followProgress(showOffer);
startSketch();
showScreen();
