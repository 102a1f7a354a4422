"use strict";
// In which language the page speaks, and how: `en.js` and `ko.js` have the words.

const TEXTS = { en: ENGLISH, ko: KOREAN.words };
const TOLD = { ko: KOREAN.told };

/** The frame around this page, when it is one of ours: the console has chosen a language and a theme. */
function outerRoot() {
  try {
    return window.parent !== window ? window.parent.document.documentElement : null;
  } catch {
    return null;
  }
}

const language = (() => {
  const asked = /[?&#]lang=(\w\w)/.exec(`${window.location.search || ""}${window.location.hash}`);
  const wanted = [asked && asked[1], outerRoot()?.lang, ...(navigator.languages || [])].filter(Boolean).map((each) => each.slice(0, 2).toLowerCase());
  return wanted.find((each) => each in TEXTS) || "en";
})();

/** The words of a key. */
function t(key, values = {}) {
  return (TEXTS[language][key] ?? key).replace(/\{(\w+)\}/g, (_, name) => String(values[name]));
}

/** What nodes, simulator and rules say in English, in this language. What has no phrase stays as it is. */
const translated = new Map();
function told(text) {
  if (!(language in TOLD) || !/[a-z]{2}/i.test(text)) return text;
  if (!translated.has(text)) translated.set(text, translate(text));
  return translated.get(text);
}

/** Clients choose the names in a text, and patterns with several wildcards are slow on a long one. */
const MAX_TRANSLATED_LENGTH = 1000;

/** The phrase of the whole text; else those of its parts, at a colon or behind its first word: `n1: its disk is full`, `kill n2`. */
function translate(text) {
  const phrases = TOLD[language];
  if (Object.hasOwn(phrases, text)) return phrases[text];
  if (text.includes("\n")) return text.split("\n").map((line) => told(line.trim())).join("\n");
  if (text.length > MAX_TRANSLATED_LENGTH) return text;
  translate.patterns ??= patternsOf(phrases);
  for (const { pattern, names, other } of translate.patterns) {
    const found = pattern.exec(text);
    if (found) return other.replace(/\{(\w+)\}/g, (_, name) => told(found[names.indexOf(name) + 1]));
  }
  const colon = text.indexOf(": ");
  if (colon > 0) return `${told(text.slice(0, colon))}: ${told(text.slice(colon + 2))}`;
  const [word] = text.split(" ", 1);
  return Object.hasOwn(phrases, word) ? phrases[word] + text.slice(word.length) : text;
}

/** Those with most words of their own come first: they say most exactly what is meant. What a phrase begins with ends at a colon. */
function patternsOf(phrases) {
  const made = Object.entries(phrases).filter(([english]) => english.includes("{")).map(([english, other]) => {
    const literals = english.split(/\{\w+\}/);
    const quoted = literals.map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, "\\$&"));
    const pattern = new RegExp(`^${quoted.join("(.*?)").replace(/^\(\.\*\?\)/, "((?:(?!: ).)*?)")}$`);
    return { pattern, other, names: [...english.matchAll(/\{(\w+)\}/g)].map((found) => found[1]), own: literals.join("").length };
  });
  return made.sort((one, other) => other.own - one.own);
}
