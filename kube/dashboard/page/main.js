// The page's entry point and state: the current view, the search, and the open panel.

import { poll, read, TABLE, takeToken } from "./api.js";
import { HEALTH, start } from "./cluster.js";
import { followControlPlane } from "./control_plane.js";
import { closeDetails, openDetails, refreshDetails } from "./details.js";
import { isKnown, make, setText } from "./dom.js";
import { followHealth } from "./health.js";
import { NodeMap } from "./map.js";
import { followKinds, followTable } from "./resources.js";
import { followServices } from "./services.js";
import { VIEWS } from "./views.js";
import { VirtualList } from "./virtual_list.js";

const STORED_TAB = "tab";

const element = (id) => document.getElementById(id);
const search = element("search");
const picker = element("namespace");
const list = new VirtualList(element("list"));
const map = new NodeMap(element("map"), openDetails);
const tabs = {};
const filters = {};

let tab;
let view;
let order;
let only = "";
/** The kind that the Resources tab shows. */
let kind;
let polls = new AbortController();

function showTab(name) {
  tab = name;
  sessionStorage.setItem(STORED_TAB, name);
  for (const [each, button] of Object.entries(tabs)) button.setAttribute("aria-pressed", each === name);
  element("kinds").hidden = name !== "resources";
  element("map").hidden = element("legend").hidden = name !== "map";
  element("list").hidden = element("columns").hidden = name === "map";
  element("control-plane").hidden = name !== "controlPlane";
  element("overview").hidden = search.disabled = name === "controlPlane";
  picker.disabled = ["map", "nodes", "controlPlane"].includes(name);
  polls.abort();
  polls = new AbortController();
  showView(VIEWS[name]);
  if (name === "controlPlane") {
    closeDetails();
    followControlPlane(element("control-plane"), polls.signal);
  } else if (hasToken) {
    followHealth(polls.signal);
  }
  if (name === "services") followServices(picker.value, showTable, polls.signal);
  if (name !== "resources") return;
  followKinds(element("kinds"), picker.value, showKind, polls.signal);
  if (kind) followTable(kind, picker.value, showTable, polls.signal);
}

function showKind(chosen) {
  kind = chosen;
  showTab("resources");
}

/** A newer table with the same columns keeps the sort order, the selection and the scroll position. */
function showTable(table) {
  element("overview").style.setProperty("--widths", table.widths);
  if (table.id !== view.id) return showView(table);
  view = table;
  draw();
}

function showView(next) {
  view = next;
  only = "";
  element("list").setAttribute("aria-label", view.title);
  const columns = view.columns.map(([title, compare], index) => {
    const column = make("button", { disabled: !compare }, title);
    column.addEventListener("click", () => sortBy(index));
    return column;
  });
  element("columns").className = view.widths ? "resources" : tab;
  element("columns").replaceChildren(...columns);
  element("list").className = view.width ? "tiles" : "";
  list.show(tab === "map" ? null : { ...view, open: openDetails });
  sortBy(0);
}

function sortBy(index) {
  order = view.columns[index]?.[1];
  [...element("columns").children].forEach((column, at) => column.setAttribute("aria-pressed", at === index));
  draw();
}

const inNamespace = ({ items }) =>
  [...items.values()].filter(({ namespace }) => !picker.value || !namespace || namespace === picker.value);

function draw() {
  const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
  const all = inNamespace(view);
  const found = all.filter(({ text }) => words.every((word) => text.includes(word)));
  const counts = Object.fromEntries(HEALTH.map((health) => [health, 0]));
  for (const { health } of found) counts[health]++;
  element("filters").hidden = !Object.keys(view.states).length;
  for (const health of HEALTH) {
    filters[health].hidden = !(health in view.states);
    setText(filters[health].firstChild, counts[health].toLocaleString("en"));
    setText(filters[health].lastChild, view.states[health] ?? "");
    filters[health].setAttribute("aria-pressed", only === health);
  }
  const shown = only ? found.filter(({ health }) => health === only) : found;
  (tab === "map" ? map : list).items = shown.sort(order);
  const where = picker.value && !picker.disabled ? ` in the namespace ${picker.value}` : "";
  element("empty").hidden = shown.length > 0;
  setText(element("empty"), view.problem ?? (all.length ? "Nothing matches." : `No objects${where}.`));
  element("note").hidden = !view.note;
  setText(element("note"), view.note ?? "");
  for (const name of ["pods", "nodes", "events"])
    setText(tabs[name].lastChild, inNamespace(VIEWS[name]).length.toLocaleString("en"));
  refreshDetails();
}

/** The chosen namespace stays in the picker after it is deleted. */
async function showNamespaces() {
  if (tab === "controlPlane" && picker.length > 1) return; // that tab has no picker
  const { rows } = await (await read("api/v1/namespaces?includeObject=None", { accept: TABLE })).json();
  const { value } = picker;
  const names = [...new Set([...rows.map(({ cells }) => cells[0]), value])].filter(Boolean).sort();
  if (isKnown(picker, names)) return;
  picker.replaceChildren(picker.firstChild, ...names.map((name) => make("option", {}, name)));
  picker.value = value;
}

let isPlanned = false;
let notBefore = 0;

/**
 * Schedules a redraw for the next frame. A slow redraw, such as one that sorts many objects, lengthens the
 * pause before the next.
 */
function plan() {
  if (isPlanned) return;
  isPlanned = true;
  setTimeout(
    () => {
      requestAnimationFrame(() => {
        isPlanned = false;
        const began = performance.now();
        draw();
        notBefore = performance.now() + 4 * (performance.now() - began);
      });
    },
    Math.max(0, notBefore - performance.now()),
  );
}

for (const [name, { title }] of Object.entries(VIEWS)) {
  tabs[name] = make("button", {}, title, " ", make("small"));
  tabs[name].addEventListener("click", () => showTab(name));
}
element("views").replaceChildren(...Object.values(tabs));
for (const health of HEALTH) {
  filters[health] = make("button", {}, make("b"), " ", make("span"));
  filters[health].dataset.health = health;
  filters[health].addEventListener("click", () => {
    only = only === health ? "" : health;
    draw();
  });
}
element("filters").replaceChildren(...Object.values(filters));
element("mark").addEventListener("click", () => showTab("controlPlane"));
search.addEventListener("input", draw);
picker.addEventListener("change", () => showTab(tab));
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") closeDetails();
  if (event.key === "/" && !/^(INPUT|SELECT)$/.test(document.activeElement.tagName)) {
    event.preventDefault();
    search.focus();
  }
  if (document.activeElement === document.body) {
    list.press(event);
    if (event.defaultPrevented) element("list").focus();
  }
});
search.addEventListener("keydown", (event) => {
  if (event.key === "Enter") list.press(event);
  if (!/^(Enter|ArrowDown)$/.test(event.key)) return;
  event.preventDefault();
  element("list").focus();
});
setInterval(() => list.draw(), 1000);

/** Says why the lists may be out of date. */
function say(text) {
  element("connection").hidden = !text;
  setText(element("connection"), text);
}

async function showVersion() {
  const { gitVersion } = await (await read("version")).json();
  setText(element("version"), gitVersion);
}

const hasToken = takeToken();
const lastTab = sessionStorage.getItem(STORED_TAB);
showTab(hasToken && lastTab in VIEWS ? lastTab : "pods");
if (hasToken) {
  say("");
  const onConnection = (isConnected) => say(isConnected ? "" : "connecting…");
  start(plan, onConnection).catch(({ message }) => say(message));
  showVersion().catch(() => {});
  poll(new AbortController().signal, showNamespaces);
} else {
  say("Open the link that kube up has printed.");
}
