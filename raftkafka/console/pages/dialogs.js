// Dialogs with a form, and their fields.

import { command } from "./commands.js";
import { h, show } from "./dom.js";
import { t } from "./texts.js";

/** Opens a form dialog.
 *
 * `describe(form)` renders the content whenever a value changes, and `equivalent(values)` returns the command that does the same.
 * `act(values)` submits the form; if it throws, the dialog stays open and shows the error. `isReady(values)` enables the button.
 * `secondary` is {button, act}, an action that leaves the dialog open. `onChange` is called before each change is rendered. */
export function openDialog({ title, values = {}, describe, equivalent, act, button, dangerous = false, isReady = () => true, secondary, onChange }) {
  const dialog = document.createElement("dialog");
  let failure = "";
  let busy = false;
  const form = formOf(values, () => {
    onChange?.();
    draw();
  });
  const run = async (work, closes) => {
    if (busy || !dialog.firstChild.reportValidity()) return;
    busy = true;
    failure = "";
    draw();
    try {
      await work(values);
      if (closes) dialog.close();
    } catch (error) {
      failure = error.message;
    }
    busy = false;
    draw();
  };
  const submit = (event) => {
    event.preventDefault();
    run(act, true);
  };
  function draw() {
    const commandLine = equivalent?.(values);
    show(
      dialog,
      h(
        "form",
        { onsubmit: submit, "aria-busy": String(busy) },
        h("h2", null, title),
        h("div", null, describe(form)),
        h("div", null, commandLine && command(commandLine), failure && h("p", { class: "failure", role: "alert" }, failure)),
        h(
          "p",
          { class: "buttons" },
          busy && h("span", { key: "busy", class: "spinner" }),
          h("button", { key: "cancel", type: "button", onclick: () => dialog.close() }, t("shell.cancel")),
          secondary && h("button", { key: "secondary", type: "button", disabled: busy, onclick: () => run(secondary.act, false) }, secondary.button),
          h("button", { key: "act", class: dangerous ? "danger" : "primary", disabled: busy || !isReady(values) }, button),
        ),
      ),
    );
  }
  dialog.onclose = () => dialog.remove();
  document.body.append(dialog);
  draw();
  dialog.showModal();
}

/** Opens a dialog that asks the user to confirm a destructive action. */
export function confirmAction({ title, sentence, commandLine, act }) {
  openDialog({ title, button: title, dangerous: true, describe: () => h("p", null, sentence), equivalent: () => commandLine, act });
}

/** The properties of a field for a whole number. The browser rejects anything else before the form is sent. */
export function wholeNumber({ negative = false, required = true } = {}) {
  return { inputmode: negative ? null : "numeric", pattern: negative ? "-?[0-9]{1,18}" : "[0-9]{1,18}", title: t("shell.wholeNumber"), required };
}

/** Returns the values of a form with the functions that render its fields. */
function formOf(values, changed) {
  const set = (name, value) => {
    values[name] = value;
    changed();
  };
  const labelled = (name, label, control) => h("label", { key: name, class: "field" }, h("span", null, label), control);
  return {
    values,
    set,
    input: (label, name, properties = {}) => labelled(name, label, h("input", { value: values[name], autocomplete: "off", oninput: (event) => set(name, event.target.value), ...properties })),
    textarea: (label, name, properties = {}) => labelled(name, label, h("textarea", { value: values[name], oninput: (event) => set(name, event.target.value), ...properties })),
    /** `options` are values or [value, text] pairs. `then` may adjust other values. */
    select: (label, name, options, then) => {
      const choose = (event) => {
        then?.(event.target.value);
        set(name, event.target.value);
      };
      return labelled(name, label, h("select", { onchange: choose }, optionsOf(options, values[name])));
    },
    checkbox: (label, name) => h("label", { key: name, class: "check" }, h("input", { type: "checkbox", checked: values[name], onchange: (event) => set(name, event.target.checked) }), label),
    /** The value is a list of {name, value}, with one row of two fields for each. `properties` has those of the two fields. */
    namedValues: (addLabel, name, properties) => {
      const rows = values[name];
      const input = (row, part) => h("input", { value: row[part], autocomplete: "off", "aria-label": properties[part].placeholder, oninput: (event) => set(name, rows.map((each) => (each === row ? { ...each, [part]: event.target.value } : each))), ...properties[part] });
      const remove = (row) => h("button", { type: "button", class: "quiet", "aria-label": t("shell.delete"), onclick: () => set(name, rows.filter((each) => each !== row)) }, "×");
      return h("div", { key: name }, rows.map((row) => h("div", { class: "named-value" }, input(row, "name"), input(row, "value"), remove(row))), h("button", { type: "button", onclick: () => set(name, [...rows, { name: "", value: "" }]) }, addLabel));
    },
    /** The value is the list of the selected options, in the order in which they were selected. */
    checkboxes: (label, name, options, text = String) => {
      const toggle = (option) => set(name, values[name].includes(option) ? values[name].filter((each) => each !== option) : [...values[name], option]);
      return h("fieldset", { key: name }, h("legend", null, label), options.map((option) => h("label", { key: option, class: "check" }, h("input", { type: "checkbox", checked: values[name].includes(option), onchange: () => toggle(option) }), text(option))));
    },
  };
}

/** Returns the options of a select element. Each one is a value or a [value, text] pair. */
export function optionsOf(options, selected) {
  return options.map((each) => (Array.isArray(each) ? each : [each, each])).map(([value, text]) => h("option", { key: value, value, selected: String(value) === String(selected) }, text));
}
