// The page's entry point: the navigation bar, the health indicator, routing and keyboard shortcuts.

import { optionsOf } from "./dialogs.js";
import { h, show } from "./dom.js";
import { health } from "./health.js";
import { follow, listen, openSession, setUnreachableMessage, session } from "./server.js";
import { LANGUAGES, chooseLanguage, language, loadTexts, t } from "./texts.js";
import { VIEWS } from "./views.js";

const THEMES = ["auto", "light", "dark"];

let connected = true;
let chosen = "";
let close = () => {};
let generation = 0;

function shell() {
  const state = connected ? health() : { level: "bad", word: t("shell.gone") };
  show(
    document.getElementById("shell"),
    h(
      "header",
      { class: "top" },
      h("a", { class: "brand", href: "#/overview", title: `raftkafka ${session.version}` }, h("img", { src: "icon.svg", alt: "", width: 22, height: 22 }), h("b", null, session.cluster || session.bootstrap)),
      h(
        "nav",
        { "aria-label": t("shell.views") },
        VIEWS.map((name, index) => h("a", { href: `#/${name}`, "aria-current": name === chosen ? "page" : null, title: `${index + 1}`, onclick: (event) => choose(event, name) }, t(`${name}.name`))),
      ),
      session.readOnly && h("span", { class: "tag" }, t("shell.readOnly")),
      h("span", { class: `state ${state.level}`, role: "status" }, h("i"), state.word),
      h("select", { class: "language", "aria-label": t("shell.language"), onchange: (event) => chooseLanguage(event.target.value) }, optionsOf(Object.entries(LANGUAGES), language)),
      h("button", { class: "quiet", title: t("shell.theme"), "aria-label": t("shell.theme"), onclick: nextTheme }, { auto: "◐", light: "☀", dark: "☾" }[theme()]),
    ),
    h("div", null, !connected && h("p", { class: "disconnected", role: "alert" }, `${t("shell.unreachable")} ${t("shell.outdated")}`)),
    h("main", { id: "view", class: connected ? null : "outdated", tabindex: -1, foreign: true }),
    h("div", { id: "notes", role: "log", "aria-live": "polite", foreign: true }),
  );
}

/** Highlights the clicked link in the next frame. The view itself appears one or two frames later. */
function choose(event, name) {
  if (event.ctrlKey || event.metaKey || event.shiftKey) return;
  chosen = name;
  shell();
}

function theme() {
  const kept = localStorage.getItem("theme");
  return THEMES.includes(kept) ? kept : "auto";
}

function nextTheme() {
  localStorage.setItem("theme", THEMES[(THEMES.indexOf(theme()) + 1) % THEMES.length]);
  useTheme();
  shell();
}

function useTheme() {
  document.documentElement.dataset.theme = theme();
  dispatchEvent(new Event("themechange"));
}

/** Shows the view that the URL names. `#/topics/orders` is the view `topics` with the path ["orders"]. */
async function go() {
  const [requested, ...path] = location.hash.replace(/^#\/?/, "").split("/").map(decoded);
  const name = VIEWS.includes(requested) ? requested : VIEWS[0];
  generation += 1;
  const ownGeneration = generation;
  const module = await import(`./views/${name}.js`);
  if (ownGeneration !== generation) return;
  close();
  document.querySelector("dialog")?.close();
  const box = document.getElementById("view");
  const root = document.createElement("div");
  root.className = `view ${name}`;
  box.replaceChildren(root);
  close = () => {};
  chosen = name;
  shell();
  scrollTo(0, 0);
  document.title = `${t(`${name}.name`)} · ${session.cluster || session.bootstrap}`;
  close = module.open(root, path.filter(Boolean)) || (() => {});
}

function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** The digit keys select a view, and / focuses the filter field. */
function onKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest("input, textarea, select, dialog")) return;
  if (VIEWS[Number(event.key) - 1]) location.hash = `#/${VIEWS[Number(event.key) - 1]}`;
  else if (event.key === "/") {
    const field = document.querySelector("#view input[type=search]");
    if (field) {
      event.preventDefault();
      field.focus();
    }
  }
}

await loadTexts();
setUnreachableMessage(t("shell.unreachable"));
useTheme();
await openSession();
listen((is) => {
  // A restarted console has a new token, and possibly a different cluster.
  if (is && !connected) openSession().then(shell);
  connected = is;
  shell();
});
shell();
follow(["nodes", "topics"], shell);
addEventListener("hashchange", go);
addEventListener("keydown", onKey);
await go();
for (const name of VIEWS) import(`./views/${name}.js`); // Preload the views, so that switching is immediate.
