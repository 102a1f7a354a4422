// A minimal virtual DOM. A view describes its elements as values, and `show` updates the page to match.
//
// Invariants
// - External data becomes a text node or an attribute value, never markup.
// - A text never changes the direction of the text beside it.

import { affectsDirection } from "./bidi.js";

const ALONE = new Set(["bdi", "option", "pre"]); // The text of these elements has no neighbours.

/** Describes an element. Properties that begin with `on` are listeners, `style` is an object, and `key` identifies an element among its siblings.
 * `drawn` is called with the element after each render. Children that are null or false are omitted. */
export function h(tag, properties, ...children) {
  const isolate = (child) => (typeof child === "string" && !ALONE.has(tag) && affectsDirection(child) ? h("bdi", { dir: "ltr" }, child) : child);
  return { tag, properties: properties || {}, children: children.flat(Infinity).filter((child) => child != null && child !== false).map(isolate) };
}

/** Updates an element's content to match the description. Existing elements are reused, which preserves focus, selection and scroll position. */
export function show(parent, ...children) {
  const afterwards = [];
  patch(parent, h("", null, ...children).children, afterwards);
  for (const work of afterwards) work();
}

const FRAME_MS = 16;

/** Calls a function after the next frame has been painted. */
export function afterFrame(work) {
  requestAnimationFrame(() => setTimeout(work, FRAME_MS));
}

const SVG = new Set(["svg", "path", "rect", "circle", "line", "text", "g"]);

function patch(parent, children, afterwards) {
  let present = parent.firstChild;
  for (const child of children) {
    if (typeof child !== "object") {
      const text = String(child);
      if (present && present.nodeType === Node.TEXT_NODE) {
        if (present.data !== text) present.data = text;
        present = present.nextSibling;
      } else {
        parent.insertBefore(document.createTextNode(text), present);
      }
      continue;
    }
    let element = present;
    if (!element || element.described?.tag !== child.tag || element.described.properties.key !== child.properties.key) {
      element = SVG.has(child.tag) ? document.createElementNS("http://www.w3.org/2000/svg", child.tag) : document.createElement(child.tag);
      element.described = { tag: child.tag, properties: {} };
      if (present) parent.replaceChild(element, present);
      else parent.appendChild(element);
    }
    update(element, child.properties);
    if (!child.properties.foreign) patch(element, child.children, afterwards);
    element.described = { tag: child.tag, properties: child.properties };
    if (child.properties.drawn) afterwards.push(() => child.properties.drawn(element));
    present = element.nextSibling;
  }
  while (present) {
    const next = present.nextSibling;
    parent.removeChild(present);
    present = next;
  }
}

const LIVE = new Set(["value", "checked", "disabled", "hidden", "open", "selected"]);
const OWN = new Set(["key", "drawn", "foreign"]);

function update(element, properties) {
  const before = element.described.properties;
  for (const name of Object.keys(before)) if (!(name in properties)) set(element, name, null);
  for (const [name, value] of Object.entries(properties)) {
    // The user edits the value of a field. An option without its own value would take its text.
    if (name === "value" && element.localName !== "option" ? element.value !== String(value) : before[name] !== value) set(element, name, value);
  }
}

function set(element, name, value) {
  if (OWN.has(name)) return;
  if (name.startsWith("on")) element[name] = value;
  else if (name === "style") for (const [key, text] of Object.entries(value || {})) element.style.setProperty(key, text);
  else if (LIVE.has(name)) element[name] = value ?? (name === "value" ? "" : false);
  else if (value == null || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : value);
}
