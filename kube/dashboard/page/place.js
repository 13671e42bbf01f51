// Where the user is. The address holds it, so a reload, Back and a copied link show the same view.

import { make } from "./dom.js";

const FIELDS = ["view", "table", "namespace", "search", "only", "sort", "open"];
const PARTS_OF_OBJECT = ["kind", "group", "namespace", "name", "uid"];

let changed = () => {};

/** Returns each field as a string, which is empty by default. */
export function readPlace() {
  const query = new URLSearchParams(location.search);
  return Object.fromEntries(FIELDS.map((field) => [field, query.get(field) ?? ""]));
}

function toAddress(place) {
  const query = String(new URLSearchParams(Object.entries(place).filter(([, value]) => value)));
  return location.pathname + (query && `?${query}`);
}

/** Changes some fields. With `replace`, Back skips the place that the user leaves. */
export function go(changes, { replace = false } = {}) {
  const address = toAddress({ ...readPlace(), ...changes });
  if (address === toAddress(readPlace())) return;
  const keepsList = Object.keys(changes).every((field) => field === "open");
  history[replace ? "replaceState" : "pushState"](keepsList ? history.state : null, "", address);
  changed();
}

/** The field `open` names an object. Without a uid, it means the first one that has this name. */
const formatObject = (object) => PARTS_OF_OBJECT.map((part) => object[part] ?? "").join("/");

export function parseObject(text) {
  const values = text.split("/");
  return Object.fromEntries(PARTS_OF_OBJECT.map((part, index) => [part, values[index] ?? ""]));
}

export const open = (object) => go({ open: formatObject(object) });

/** Makes an anchor open the object's panel. */
export function pointTo(anchor, object) {
  anchor.dataset.open = formatObject(object);
  anchor.href = toAddress({ open: anchor.dataset.open });
  return anchor;
}

export const linkTo = (object, text) => pointTo(make("a", {}, text), object);

/** Calls `onChange` now, and whenever the place changes. */
export function followPlace(onChange) {
  changed = onChange;
  addEventListener("popstate", onChange);
  document.addEventListener("click", (event) => {
    const link = event.target.closest("a[data-open]");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go({ open: link.dataset.open });
  });
  onChange();
}
