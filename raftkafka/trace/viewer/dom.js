"use strict";
// Creates and updates elements. Every string becomes a text node, so a name that a client has chosen is never read as markup.

const element = (id) => document.getElementById(id);

function textElement(tag, text, className = "") {
  const made = document.createElement(tag);
  made.textContent = text;
  made.className = className;
  return made;
}

function actionButton(text, act, className) {
  const made = textElement("button", text, className);
  made.addEventListener("click", act);
  return made;
}

/** Sets the tooltip and the accessible name of an element. */
function label(thing, text) {
  thing.title = text;
  thing.setAttribute("aria-label", text);
}

/** Fills in the static texts of the page in the current language. */
function writeTexts() {
  document.documentElement.lang = language;
  for (const each of document.querySelectorAll("[data-text]")) each.textContent = t(each.dataset.text);
  for (const each of document.querySelectorAll("[data-title]")) label(each, t(each.dataset.title));
}

/** Describes an element for `patchChildren`. Children may be nested in arrays, and false, null and "" are left out. */
function tag(name, attributes, ...children) {
  return { name, attributes, children };
}

/** Returns the approximate width of a label in the picture, whose font has 11 pixels. Measuring it would force a layout. */
function estimatedWidth(text) {
  return [...text].reduce((sum, letter) => sum + (letter > "\u2fff" ? 11.5 : /[A-Z_]/.test(letter) ? 7.8 : 6.3), 0);
}

/** Joins the class names that are not false. */
function classes(...names) {
  return names.filter(Boolean).join(" ");
}

/** Makes the children of an element match their descriptions. It reuses elements, so a click or a colour transition survives a redraw. */
function patchChildren(parent, children) {
  const wanted = children.flat(Infinity).filter((child) => child || child === 0);
  wanted.forEach((child, index) => {
    let current = parent.childNodes[index];
    if (current?.nodeName.toLowerCase() !== (child.name ?? "#text")) {
      const namespace = child.name === "svg" ? document.querySelector("svg").namespaceURI : parent.namespaceURI;
      const made = child.name ? document.createElementNS(namespace, child.name) : document.createTextNode("");
      if (current) current.replaceWith(made);
      else parent.append(made);
      current = made;
    }
    if (child.name) patchElement(current, child);
    else if (current.data !== String(child)) current.data = String(child);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function patchElement(target, { attributes: { onclick = null, ...attributes }, children }) {
  target.onclick = onclick;
  for (const name of target.getAttributeNames()) if (attributes[name] === undefined) target.removeAttribute(name);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined) continue;
    if (name === "style") target.style.cssText = value; // The console's content security policy forbids setting this attribute directly.
    else if (target.getAttribute(name) !== String(value)) target.setAttribute(name, value);
  }
  patchChildren(target, children);
}
