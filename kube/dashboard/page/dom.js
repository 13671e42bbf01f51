// DOM helpers that never parse HTML, so user-provided strings are always rendered as text.

export function make(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (name in element) element[name] = value;
    else element.setAttribute(name, value);
  }
  for (const child of children.flat()) if (child != null) element.append(child);
  return element;
}

export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Control sequences such as colours, and commands such as hyperlinks and window titles. */
const TERMINAL_CODES = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-~])/g;

export const stripTerminalCodes = (text) => text.replace(TERMINAL_CODES, "");

export const makeNote = (text) => make("p", { className: "note" }, text);

export function count(number, thing) {
  return `${number.toLocaleString("en")} ${thing}${number === 1 ? "" : "s"}`;
}

/** Returns a key for natural sort order: node-2 before node-10. */
export function sortable(text) {
  return text.replace(/\d+/g, (digits) => digits.padStart(8, "0"));
}

export const byName = (one, other) => (one.key < other.key ? -1 : 1);

/** Whether the section already shows these keys. Skipping the redraw preserves the user's text selection. */
export function isKnown(section, keys) {
  const before = section.keys;
  section.keys = keys.join();
  return section.keys === before;
}

/** Replaces only the children that differ, so that the user can select the text of the others. */
export function update(selector, children) {
  const parent = document.querySelector(selector);
  for (const [index, child] of children.entries()) {
    const old = parent.children[index];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  }
  while (parent.children.length > children.length) parent.lastChild.remove();
}

export const number = (value) =>
  value?.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 }) ?? "–";
