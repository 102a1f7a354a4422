"use strict";
// Selects the language and translates texts. `page.py` generates `catalogues.js`, which defines LANGUAGES and CATALOGUES.

const SENTENCES = { ko: KOREAN.sentences };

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

/** Translates an English text from the nodes, the simulator or the safety rules. A text without a translation stays unchanged. */
const translated = new Map();
function localize(text) {
  if (!(language in SENTENCES) || !/[a-z]{2}/i.test(text)) return text;
  if (!translated.has(text)) translated.set(text, translate(text));
  return translated.get(text);
}

/** Clients choose the names in a text, and patterns with several wildcards are slow on a long one. */
const MAX_TRANSLATED_LENGTH = 1000;

/** Translates the whole text if a pattern matches. Otherwise splits it at a colon or after the first word: `n1: halted`, `kill n2`. */
function translate(text) {
  const phrases = SENTENCES[language];
  if (Object.hasOwn(phrases, text)) return phrases[text];
  if (text.includes("\n")) return text.split("\n").map((line) => localize(line.trim())).join("\n");
  if (text.length > MAX_TRANSLATED_LENGTH) return text;
  translate.patterns ??= patternsOf(phrases);
  for (const { pattern, names, other } of translate.patterns) {
    const found = pattern.exec(text);
    if (found) return fill(other, Object.fromEntries(names.map((name, index) => [name, found[index + 1]])), localize);
  }
  const colon = text.indexOf(": ");
  if (colon > 0) return `${localize(text.slice(0, colon))}: ${localize(text.slice(colon + 2))}`;
  const [word] = text.split(" ", 1);
  return Object.hasOwn(phrases, word) ? phrases[word] + text.slice(word.length) : text;
}

/** Compiles the patterns, with the most specific (longest literal text) first. A leading placeholder does not match across a colon. */
function patternsOf(phrases) {
  const made = Object.entries(phrases).filter(([english]) => english.includes("{")).map(([english, other]) => {
    const literals = english.split(/\{\w+\}/);
    const quoted = literals.map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"));
    const pattern = new RegExp(`^${quoted.join("(.*?)").replace(/^\(\.\*\?\)/, "((?:(?!: ).)*?)")}$`);
    return { pattern, other, names: [...english.matchAll(/\{(\w+)\}/g)].map((found) => found[1]), own: literals.join("").length };
  });
  return made.sort((one, other) => other.own - one.own);
}
