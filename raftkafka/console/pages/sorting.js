// Sorts the rows of a table by the column that the user has chosen. The choice lasts as long as the browser tab.

import { h } from "./dom.js";

const NAMES = new Intl.Collator("en", { numeric: true });

/** Returns the sort order of the table with this name. It starts with the first column, and calls `draw` when it changes. */
export function sorting(name, draw) {
  let { index, isDescending } = JSON.parse(sessionStorage.getItem(`sort ${name}`)) ?? { index: 0, isDescending: false };
  const choose = (chosen, isNumber) => {
    [index, isDescending] = [chosen, chosen === index ? !isDescending : isNumber]; // The largest numbers are the interesting ones.
    sessionStorage.setItem(`sort ${name}`, JSON.stringify({ index, isDescending }));
    draw();
  };
  const compare = (a, b) => (typeof a === "string" ? NAMES.compare(a, b) : a - b) * (isDescending ? -1 : 1);
  return {
    /** Unknown values come last in both directions. */
    sorted(columns, rows) {
      const valueOf = columns[index]?.[3] ?? (() => null);
      return rows.map((row) => [valueOf(row), row]).sort(([a], [b]) => (a == null || b == null ? (a == null) - (b == null) : compare(a, b))).map(([, row]) => row);
    },
    heading: (text, kind, place) => h("th", { class: kind, "aria-sort": place === index ? (isDescending ? "descending" : "ascending") : null }, h("button", { type: "button", class: "sort", onclick: () => choose(place, kind === "number") }, text)),
  };
}
