// The page's entry point. It draws the view, the search and the panel that the address names.

import { isOutage, poll, read, TABLE, takeToken } from "./api.js";
import { HEALTH, incomplete, loading, restoreLastKnown, start } from "./cluster.js";
import { isConnected, NEVER_LOADED, reportConnection } from "./connection.js";
import { followControlPlane } from "./control_plane.js";
import { closeDetails, getOpenUid, openDetails, refreshDetails } from "./details.js";
import { isKnown, make, setText } from "./dom.js";
import { followHealth } from "./health.js";
import { lastState, prepareForReload } from "./last_known.js";
import { NodeMap } from "./map.js";
import { followPlace, go, open, parseObject, readPlace } from "./place.js";
import { followKinds } from "./resources.js";
import { searchItems } from "./search.js";
import { followServices } from "./services.js";
import { VIEWS } from "./views.js";
import { VirtualList } from "./virtual_list.js";

const TIMEOUT = 10_000;
const INCOMPLETE = "The cluster has more events than this list holds. An object's panel shows all of its own.";

const element = (id) => document.getElementById(id);
const search = element("search");
const picker = element("namespace");
const list = new VirtualList(element("list"));
const map = new NodeMap(element("map"), open);
const tabs = {};
const filters = {};

let place = {};
let tab;
let view;
let polls = new AbortController();

function showPlace() {
  const before = place;
  place = readPlace();
  if (search.value !== place.search) search.value = place.search;
  showNamespaces();
  if (["view", "table", "namespace"].some((field) => place[field] !== before[field])) showTab();
  if (!place.open) closeDetails();
  else if (place.open !== before.open) openDetails(parseObject(place.open));
  draw();
}

function showTab() {
  tab = Object.hasOwn(VIEWS, place.view) ? place.view : "pods";
  for (const [name, button] of Object.entries(tabs)) button.setAttribute("aria-pressed", name === tab);
  element("kinds").hidden = tab !== "resources";
  element("map").hidden = element("legend").hidden = tab !== "map";
  element("list").hidden = element("columns").hidden = tab === "map";
  element("control-plane").hidden = tab !== "controlPlane";
  element("overview").hidden = search.disabled = tab === "controlPlane";
  picker.disabled = ["map", "nodes", "controlPlane"].includes(tab);
  polls.abort();
  polls = new AbortController();
  showView(VIEWS[tab]);
  if (tab === "controlPlane") followControlPlane(element("control-plane"), polls.signal);
  else followHealth(polls.signal);
  if (tab === "services") followServices(place.namespace, showTable, polls.signal);
  if (tab === "resources") followKinds(element("kinds"), place, showTable, polls.signal);
}

function chooseTab(name) {
  if (name !== tab) go({ view: name, only: "", sort: "", ...(name === "controlPlane" && { open: "" }) });
}

/**
 * A newer table with the same columns keeps the selection and the scroll position. Each of its `widths` has a
 * column's minimum in pixels, and its share of the rest.
 */
function showTable(table) {
  const { widths = [] } = table;
  const { style } = element("overview");
  style.setProperty("--widths", widths.map(([least, share]) => `minmax(${least}px, ${share}fr)`).join(" "));
  style.setProperty("--least-width", `${widths.reduce((sum, [least]) => sum + least, 0)}px`);
  style.setProperty("--gaps", widths.length - 1);
  if (table.id === view.id) view = table;
  else showView(table);
  draw();
}

function showView(next) {
  view = next;
  element("list").setAttribute("aria-label", view.title);
  const columns = view.columns.map(([title, compare]) => {
    const column = make("button", { disabled: !compare }, title);
    column.addEventListener("click", () => go({ sort: title }));
    return column;
  });
  element("columns").className = view.widths ? "resources" : tab;
  element("columns").replaceChildren(...columns);
  element("list").className = view.width ? "tiles" : element("columns").className;
  list.show(tab === "map" ? null : { ...view, open }, history.state?.scrollTop);
}

const inNamespace = ({ items }) =>
  [...items.values()].filter(({ namespace }) => !place.namespace || !namespace || namespace === place.namespace);

function describeEmptyList(all) {
  if (view.problem) return view.problem;
  if (view.isPlaceholder || loading.has(view.items)) return isConnected() ? "…" : NEVER_LOADED;
  if (all.length) return "Nothing matches.";
  return place.namespace && !picker.disabled ? `No objects in the namespace ${place.namespace}.` : "No objects.";
}

function draw() {
  if (!isConnected()) restoreLastKnown();
  const only = Object.hasOwn(view.states, place.only) ? place.only : "";
  const sorted = Math.max(0, view.columns.findIndex(([title, compare]) => compare && title === place.sort));
  [...element("columns").children].forEach((column, at) => column.setAttribute("aria-pressed", at === sorted));
  const all = inNamespace(view);
  const { found, notes } = searchItems(all, place.search);
  const counts = Object.fromEntries(HEALTH.map((health) => [health, 0]));
  for (const { health } of found) counts[health]++;
  element("filters").hidden = !Object.keys(view.states).length || loading.has(view.items);
  for (const health of HEALTH) {
    filters[health].hidden = !(health in view.states);
    setText(filters[health].firstChild, counts[health].toLocaleString("en"));
    setText(filters[health].lastChild, view.states[health] ?? "");
    filters[health].setAttribute("aria-pressed", only === health);
  }
  const shown = only ? found.filter(({ health }) => health === only) : found;
  (tab === "map" ? map : list).items = shown.sort(view.columns[sorted]?.[1]);
  element("empty").hidden = shown.length > 0;
  setText(element("empty"), describeEmptyList(all));
  const note = [view.note, incomplete.has(view.items) && INCOMPLETE, ...notes].filter(Boolean).join(" ");
  element("note").hidden = !note;
  setText(element("note"), note);
  for (const name of ["pods", "nodes", "events"].filter((each) => !loading.has(VIEWS[each].items)))
    setText(tabs[name].lastChild, inNamespace(VIEWS[name]).length.toLocaleString("en"));
  drawPanel();
}

function drawPanel() {
  refreshDetails();
  (tab === "map" ? map : list).opened = getOpenUid();
}

/** This also shows whether the API works. A watch stays open and silent while the store has no quorum. */
async function loadNamespaces() {
  // That tab has no picker, and would count the page's requests.
  if (tab === "controlPlane" && isConnected() && lastState.has("namespaces")) return;
  try {
    const options = { accept: TABLE, signal: AbortSignal.timeout(TIMEOUT) };
    const { rows } = await (await read("api/v1/namespaces?includeObject=None", options)).json();
    lastState.set("namespaces", rows.map(({ cells }) => cells[0]));
    reportConnection("namespaces", true);
    showNamespaces();
  } catch (error) {
    reportConnection("namespaces", !isOutage(error));
    plan();
  }
}

/** The chosen namespace stays in the picker after it is deleted. */
function showNamespaces() {
  const names = [...new Set([...(lastState.get("namespaces") ?? []), place.namespace])].filter(Boolean).sort();
  if (!isKnown(picker, names))
    picker.replaceChildren(picker.firstChild, ...names.map((name) => make("option", {}, name)));
  if (picker.value !== place.namespace) picker.value = place.namespace;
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
  tabs[name].addEventListener("click", () => chooseTab(name));
}
element("views").replaceChildren(...Object.values(tabs));
for (const health of HEALTH) {
  filters[health] = make("button", {}, make("b"), " ", make("span"));
  filters[health].dataset.health = health;
  filters[health].addEventListener("click", () => go({ only: place.only === health ? "" : health }));
}
element("filters").replaceChildren(...Object.values(filters));
element("mark").addEventListener("click", () => chooseTab("controlPlane"));
// Back undoes a whole search, and not each letter.
search.addEventListener("input", () => {
  go({ search: search.value }, { replace: Boolean(place.search && search.value) });
});
element("list").addEventListener("scrollend", ({ target: { scrollTop } }) => {
  if (scrollTop || list.hasItems) history.replaceState({ scrollTop }, "");
});
element("list").addEventListener("scroll", ({ target }) => element("columns").scrollTo(target.scrollLeft, 0));
picker.addEventListener("change", () => go({ namespace: picker.value }));
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") go({ open: "" });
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

function countAges() {
  list.draw();
  drawPanel();
}

async function showVersion() {
  const { gitVersion } = await (await read("version")).json();
  setText(element("version"), gitVersion);
}

if (takeToken()) {
  element("connection").hidden = true;
  followPlace(showPlace);
  prepareForReload();
  start(plan).catch(() => {}); // the banner shows that the token was rejected
  showVersion().catch(() => {});
  poll(new AbortController().signal, loadNamespaces);
  setInterval(countAges, 1000);
} else {
  // The refusal says where the link is.
  read("health").catch((error) => reportConnection("health", !isOutage(error)));
}
