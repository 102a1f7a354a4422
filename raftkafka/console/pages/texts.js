// Translation and formatting. The texts are in base/texts/console.toml, and `fill` comes from the viewer's format.js.

import { isolated } from "./bidi.js";

export const LANGUAGES = { en: "English", ko: "한국어" };

let texts = {};
export let language = "en";

/** Loads the texts. The language is that of `?lang=ko`, else the one that the user chose last, else the browser's. */
export async function loadTexts() {
  const requested = new URLSearchParams(location.search).get("lang");
  const wanted = [requested, localStorage.getItem("language"), ...navigator.languages].filter(Boolean).map((each) => each.slice(0, 2).toLowerCase());
  language = wanted.find((each) => each in LANGUAGES) || "en";
  document.documentElement.lang = language;
  texts = await (await fetch(`texts/${language}.json`)).json();
}

/** Remembers a language and reloads the page in it. */
export function chooseLanguage(chosen) {
  localStorage.setItem("language", chosen);
  const url = new URL(location);
  url.searchParams.delete("lang");
  history.replaceState(null, "", url);
  location.reload();
}

/** Returns the text for a key, with the values substituted. */
export function t(key, values = {}) {
  const text = texts[key];
  return text === undefined ? key : fill(text, values, (value) => (typeof value === "number" ? number(value) : isolated(String(value))));
}

const formats = new Map(); // Cached: creating a format takes 0.1 ms, and a table has hundreds of numbers.

/** Formats a number for the current language. */
export function number(value, digits = 0) {
  if (!formats.has(digits)) formats.set(digits, new Intl.NumberFormat(language, { maximumFractionDigits: digits }));
  return formats.get(digits).format(value);
}

/** Formats a rate or another approximate number, with one decimal only below 10. */
export function rounded(value) {
  return number(value, value > 0 && value < 10 ? 1 : 0);
}

/** Formats a size in a suitable unit. */
export function bytes(value) {
  const units = ["B", "KB", "MB", "GB", "TB"];
  let power = 0;
  while (value >= 1000 && power < units.length - 1) {
    value /= 1000;
    power += 1;
  }
  return `${number(value, power && value < 10 ? 1 : 0)} ${units[power]}`;
}

/** Formats a size in the binary units in which configs are usually chosen. */
export function binaryBytes(value) {
  const power = Math.max(0, [1, 2, 3, 4].findLast((each) => value >= 1024 ** each) ?? 0);
  return `${number(value / 1024 ** power, 2)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Formats a value that may be unknown. */
export function known(value, format = number) {
  return value == null ? "–" : format(value);
}

/** Formats a sum that may lack some of its parts. It is then a lower bound, and a lower bound of 0 says nothing. */
export function atLeast(value, isIncomplete, format = number) {
  return isIncomplete ? known(value || null, (each) => `≥ ${format(each)}`) : known(value, format);
}

/** Formats a timestamp as a local date and time. A producer may send any number, so one that is no date is shown as it is. */
export function dateTime(ms) {
  const at = new Date(ms);
  if (ms < 0 || Number.isNaN(at.getTime())) return String(ms);
  return `${at.getFullYear()}-${String(at.getMonth() + 1).padStart(2, "0")}-${String(at.getDate()).padStart(2, "0")} ${clock(ms)}`;
}

/** Formats the time of day with milliseconds. */
export function clock(ms) {
  const at = new Date(ms);
  const two = (value) => String(value).padStart(2, "0");
  return `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}.${String(at.getMilliseconds()).padStart(3, "0")}`;
}

/** Formats a list of node ids or names for the current language. */
export function listed(values) {
  if (!formats.has("list")) formats.set("list", new Intl.ListFormat(language, { type: "conjunction" }));
  return formats.get("list").format(values.map(String));
}

/** Formats a duration in a single suitable unit. */
export function duration(ms) {
  const [value, unit] = ms < 1000 ? [0, "second"] : ms < 90_000 ? [ms / 1000, "second"] : ms < 5_400_000 ? [ms / 60_000, "minute"] : ms < 129_600_000 ? [ms / 3_600_000, "hour"] : [ms / 86_400_000, "day"];
  return Math.floor(value).toLocaleString(language, { style: "unit", unit, unitDisplay: "short" });
}

/** Formats a configured duration in the largest unit that it fills. */
export function exactDuration(ms) {
  const [unit, size] = [["day", 86_400_000], ["hour", 3_600_000], ["minute", 60_000], ["second", 1000]].find(([, each]) => ms >= each) ?? ["millisecond", 1];
  return (ms / size).toLocaleString(language, { style: "unit", unit, unitDisplay: "long", maximumFractionDigits: 2 });
}
