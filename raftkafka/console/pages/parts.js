// Components that several views share: commands, node chips, notifications and dialogs.

import { h, show } from "./dom.js";
import { nodeColour } from "./health.js";
import { session } from "./server.js";
import { t } from "./texts.js";

const COPY = h("svg", { viewBox: "0 0 16 16", width: 14, height: 14, fill: "none", stroke: "currentColor", "aria-hidden": "true" }, h("rect", { x: 5.5, y: 5.5, width: 9, height: 9, rx: 1.5 }), h("path", { d: "M3 10.5h-.5a1 1 0 0 1-1-1v-7a1 1 0 0 1 1-1h7a1 1 0 0 1 1 1V3" }));

/** Shows a terminal command with a copy button. */
export function command(text) {
  return h(
    "span",
    { class: "command" },
    h("code", null, text),
    h("button", { type: "button", class: "quiet", title: t("shell.copy"), "aria-label": t("shell.copy"), onclick: () => copy(text) }, COPY),
  );
}

async function copy(text) {
  await navigator.clipboard.writeText(text);
  note(t("shell.copied"));
}

/** Returns the command line of an Apache Kafka tool for this cluster. */
export function tool(name, ...words) {
  const program = session.tools ? `${session.tools}${name}.sh` : name;
  return [program, "--bootstrap-server", session.bootstrap.split(",")[0], ...words.map(quoted)].join(" ");
}

/** Returns a make command line for this cluster. */
export function make(target, variables = {}) {
  const named = session.cluster === "dev" ? {} : { NAME: session.cluster };
  return ["make", target, ...Object.entries({ ...variables, ...named }).map(([name, value]) => `${name}=${value}`)].join(" ");
}

/** Quotes a word for the shell if necessary. */
export function quoted(word) {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${String(word).replaceAll("'", "'\\''")}'`;
}

/** Shows a node's id in its colour. `how` is lead, insync or out. */
export function chip(id, how = "lead", title = "") {
  return h("span", { class: `chip ${how}`, style: { "--node": nodeColour(id) }, title: title || t("node.title", { id }) }, id);
}

/** Returns the properties of a table whose last column moves below its row on a narrow screen. */
export function folded(columns) {
  return { class: "folded", style: { "--columns": columns - 1 } };
}

/** Shows a temporary notification in the corner. */
export function note(text, level = "good") {
  const box = document.createElement("p");
  box.className = `note ${level}`;
  box.textContent = text;
  box.onclick = () => box.remove();
  document.getElementById("notes").append(box);
  setTimeout(() => box.remove(), level === "bad" ? 12000 : 4000);
}

/** Runs an action, and shows a notification if it fails. */
export async function attempt(work) {
  try {
    await work();
  } catch (error) {
    note(error.message, "bad");
  }
}

/** Opens a form dialog. `describe(values, change)` renders its content whenever a value changes, and `act(values)` submits it. The dialog
 * stays open if `act` throws, or returns false to continue with another step. `button` is a label, or a function that returns one. */
export function openDialog({ title, values, describe, act, button, dangerous = false }) {
  const dialog = document.createElement("dialog");
  let failure = "";
  let busy = false;
  const draw = () =>
    show(
      dialog,
      h(
        "form",
        {
          method: "dialog",
          onsubmit: async (event) => {
            event.preventDefault();
            if (busy) return;
            busy = true;
            failure = "";
            draw();
            try {
              const isDone = (await act(values)) !== false;
              busy = false;
              if (isDone) dialog.close();
              else draw();
            } catch (error) {
              failure = error.message;
              busy = false;
              draw();
            }
          },
        },
        h("h2", null, title),
        describe(values, (name, value) => {
          values[name] = value;
          draw();
        }),
        failure && h("p", { class: "failure", role: "alert" }, failure),
        h(
          "p",
          { class: "buttons" },
          h("button", { type: "button", onclick: () => dialog.close() }, t("shell.cancel")),
          h("button", { class: dangerous ? "danger" : "primary", disabled: busy }, typeof button === "function" ? button() : button),
        ),
      ),
    );
  dialog.onclose = () => dialog.remove();
  document.body.append(dialog);
  draw();
  dialog.showModal();
}

/** Returns a labelled input field for a dialog. */
export function field(label, name, values, change, properties = {}) {
  return h("label", { class: "field" }, h("span", null, label), h("input", { value: values[name], oninput: (event) => change(name, event.target.value), ...properties }));
}
