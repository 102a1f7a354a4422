"use strict";
// Selects the language and translates texts. `page.py` generates `catalogues.js`, which defines LANGUAGES and CATALOGUES.

/** Returns the root element of the embedding page if it has the same origin. The console sets its language and theme there. */
function outerRoot() {
  try {
    return window.parent !== window ? window.parent.document.documentElement : null;
  } catch {
    return null;
  }
}

const language = (() => {
  const requested = /[?&#]lang=(\w\w)/.exec(`${window.location.search || ""}${window.location.hash}`);
  const wanted = [requested && requested[1], outerRoot()?.lang, ...(navigator.languages || [])].filter(Boolean).map((each) => each.slice(0, 2).toLowerCase());
  return wanted.find((each) => LANGUAGES.includes(each)) || "en";
})();

/** Returns the interface text for a key, with the values substituted. */
function t(key, values = {}) {
  return fill(CATALOGUES.viewer[key]?.[language] ?? key, values);
}

/** Returns the name of a fault. Words after the name stay as they are: `kill n2`. */
function faultName(text) {
  return text.replace(/^\S+/, (kind) => CATALOGUES.faults[kind]?.[language] ?? kind);
}

/** Returns a trace with the fields that `in_all_languages` (`buffer.py`) has translated. A trace of an older version stays in English. */
function localized(content) {
  return { ...content, ...content.translations?.[language] };
}
