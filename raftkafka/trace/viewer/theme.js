"use strict";
// Reads the drawing colours from the style sheet. The light or dark theme follows the system, or the console that embeds this page.

// Nodes and kinds of message also colour small text, so each colour needs a contrast of 4.5 to 1 against its backgrounds (WCAG AA).
const NODE_COLOURS = { light: ["#2562c9", "#a84f00", "#17753f", "#7c49c0", "#b23181", "#0a7380", "#756812", "#5e6573", "#a8481f"],
  dark: ["#6ea1f5", "#f0974a", "#54c07f", "#b38cf0", "#ea79bd", "#3fc0cf", "#c9b84e", "#a3abba", "#e08a63"] };
const KIND_COLOURS = {
  light: { raft: "#856700", control: "#7354bf", fetch: "#117670", produce: "#c13649", consume: "#3569bd", group: "#565d6b", client: "#687082" },
  dark: { raft: "#e0b93a", control: "#b39bf0", fetch: "#43c2b8", produce: "#f2808f", consume: "#86b1f5", group: "#a3abba", client: "#8b94a6" },
};
const colours = {};
let tone = "light";

function readColours() {
  const style = window.getComputedStyle(document.documentElement);
  for (const name of ["ink", "soft", "line", "paper", "panel", "shade", "red", "green", "gold", "accent", "purple", "teal", "on"]) {
    colours[name] = style.getPropertyValue(`--${name}`).trim() || "#888888";
  }
  tone = style.getPropertyValue("--tone").trim() || "light";
  NODE_COLOURS[tone].forEach((colour, index) => document.documentElement.style.setProperty(`--node-${index}`, colour));
}

/** Adopts the theme of the embedding page or the system, and calls `changed` now and after every change. */
function followTheme(changed) {
  const outer = outerRoot();
  const root = document.documentElement;
  const take = () => {
    if (outer?.dataset?.theme) root.dataset.theme = outer.dataset.theme;
    readColours();
    changed();
  };
  window.matchMedia("(prefers-color-scheme: dark)").addEventListener("change", take);
  if (outer) new MutationObserver(take).observe(outer, { attributes: true, attributeFilter: ["data-theme"] });
  take();
}

function nodeColour(name) {
  const index = model.nodeIndex.get(name);
  return index === undefined ? colours.soft : NODE_COLOURS[tone][index % NODE_COLOURS.light.length];
}

/** Returns a node's colour for an element. Unlike a colour on a canvas, it follows a change of the theme without a redraw. */
function nodeTextColour(name) {
  const index = model.nodeIndex.get(name);
  return index === undefined ? "var(--soft)" : `var(--node-${index % NODE_COLOURS.light.length})`;
}

function kindColour(kind) {
  return KIND_COLOURS[tone][kind];
}
