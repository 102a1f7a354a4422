"use strict";
// Reads the drawing colours from the style sheet. The light or dark theme follows the system, or the console that embeds this page.

const NODE_COLOURS = { light: ["#2f6fdb", "#d4690c", "#1f8a4c", "#8e5bd0", "#c2408f", "#0f8a98", "#857618", "#6b7280", "#b4532a"],
  dark: ["#6ea1f5", "#f0974a", "#54c07f", "#b38cf0", "#ea79bd", "#3fc0cf", "#c9b84e", "#a3abba", "#e08a63"] };
const KIND_COLOURS = {
  light: { raft: "#a07c00", control: "#7a5cc4", fetch: "#14807a", produce: "#d1495b", consume: "#4f83d6", group: "#7a8190", client: "#959dad" },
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

function kindColour(kind) {
  return KIND_COLOURS[tone][kind];
}
