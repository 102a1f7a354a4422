"use strict";
// Selects the language and translates texts. The texts themselves are in `en.js` and `ko.js`.

const TEXTS = { en: ENGLISH, ko: KOREAN.words };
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
  return wanted.find((each) => each in TEXTS) || "en";
})();

/** Adds the interface texts of a page that embeds the viewer: {en: {key: text}, ko: {key: text}}. */
function addTexts(tables) {
  for (const [name, table] of Object.entries(tables)) Object.assign(TEXTS[name], table);
}

/** Returns the interface text for a key, with the values substituted. */
function t(key, values = {}) {
  return fill(TEXTS[language][key] ?? key, (name) => String(values[name]));
}

/** Substitutes the placeholders of a template. A Korean particle after a placeholder, as in `{node}{이/가}`, is chosen to match the value. */
function fill(template, valueOf) {
  return template.replace(/\{(\w+)\}(?:\{([가-힣]+)\/([가-힣]+)\})?/g, (_, name, afterConsonant, afterVowel) => {
    const value = valueOf(name);
    if (!afterConsonant) return value;
    const sound = finalSound(value);
    return value + (sound === "vowel" || (sound === "l" && afterConsonant === "으로") ? afterVowel : afterConsonant);
  });
}

/** Returns how a value ends when it is read in Korean: "vowel", "l" (ㄹ) or "consonant". For Latin names this is an approximation. */
function finalSound(value) {
  const word = value.replace(/[^0-9a-z가-힣]+$/i, "");
  if (/[가-힣]$/.test(word)) {
    const final = (word.charCodeAt(word.length - 1) - "가".charCodeAt(0)) % 28; // The index of the syllable's final consonant.
    return final === 0 ? "vowel" : final === 8 ? "l" : "consonant";
  }
  if (/([178]|le?)$/i.test(word)) return "l";
  return /([036mnp]|ng|[aeiou]c|ck)$/i.test(word) ? "consonant" : "vowel";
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
    if (found) return fill(other, (name) => localize(found[names.indexOf(name) + 1]));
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
