// Objects of any kind, with the columns of the server's table, and the list of kinds beside them.

import { isOutage, poll, readLastKnown, TABLE } from "./api.js";
import { nodes, pods } from "./cluster.js";
import { isConnected, NEVER_LOADED } from "./connection.js";
import { byName, isKnown, make, setText, sortable } from "./dom.js";
import { go } from "./place.js";

const MOST = 5000;
const PIXELS_PER_CHARACTER = 8;
const FIRST = ["Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob", "Service", "ConfigMap", "Secret"];

/**
 * Fills `element` with a button for each kind until the signal aborts. `show` is called repeatedly with a view of the
 * kind whose path is `table`.
 */
export function followKinds(element, { namespace, table }, show, signal) {
  let isFollowing = false;
  poll(signal, async () => {
    const kinds = await readLastKnown(`kinds?${new URLSearchParams({ namespace })}`, { signal });
    const keys = kinds.map(({ path, count }) => [path, count === 0]);
    if (!isKnown(element, keys)) element.replaceChildren(...groups(kinds));
    for (const { path, count } of kinds) {
      const button = element.querySelector(`[value="${path}"]`);
      button.ariaPressed = path === table;
      setText(button.lastChild, count?.toLocaleString("en") ?? "?");
    }
    const kind = kinds.find(({ path }) => path === table);
    if (!table) return go({ table: element.querySelector("button").value }, { replace: true });
    const problem = `The cluster has no kind at ${table}. Its CRD may have been deleted.`;
    if (!kind) return isFollowing || show(problemView(problem));
    if (!isFollowing) followTable(kind, namespace, show, signal);
    isFollowing = true;
  });
}

function groups(kinds) {
  const isFirst = ({ kind, custom }) => !custom && FIRST.includes(kind);
  const others = kinds.filter((each) => !each.custom && !isFirst(each));
  others.sort((one, other) => one.kind.localeCompare(other.kind));
  const button = (kind) => {
    const made = make("button", { value: kind.path }, make("span", {}, kind.label), make("small"));
    made.title = [kind.kind, kind.group].filter(Boolean).join(".");
    made.addEventListener("click", () => go({ table: kind.path, sort: "" }));
    return made;
  };
  return Object.entries({
    "Custom resources": kinds.filter(({ custom }) => custom),
    Common: FIRST.flatMap((name) => kinds.filter((each) => isFirst(each) && each.kind === name)),
    Others: others.filter(({ count }) => count !== 0),
    "Without objects": others.filter(({ count }) => count === 0),
  }).flatMap(([title, found]) => (found.length ? [make("h2", {}, title), ...found.map(button)] : []));
}

function followTable(kind, namespace, show, signal) {
  const query = new URLSearchParams({ limit: MOST });
  if (kind.namespaced && namespace) query.set("fieldSelector", `metadata.namespace=${namespace}`);
  pollTable(signal, show, async () => {
    try {
      return view(kind, await readLastKnown(`${kind.path}?${query}`, { accept: TABLE, signal }));
    } catch (error) {
      if (error.status !== 404) throw error;
      return problemView(`The CRD of ${kind.kind}.${kind.group} was deleted, or no longer serves this version.`);
    }
  });
}

const problemView = (problem) => ({ ...textRows([]), id: "problem", items: new Map(), columns: [], problem });

/** Calls `show` with each view that `load` returns. During an outage the last one stays, and says that it is old. */
export function pollTable(signal, show, load) {
  const markOld = (table) => ({ ...table, note: `This is the last known list. ${table.note ?? ""}` });
  let last;
  poll(signal, async () => {
    let next;
    try {
      last = await load();
      next = isConnected() ? last : markOld(last);
    } catch (error) {
      if (!isOutage(error)) next = problemView(error.message);
      else next = last ? markOld(last) : problemView(NEVER_LOADED);
    }
    if (!signal.aborted) show(next);
  });
}

/** Maps a Ready column such as 2/3 or True to green or orange. Other rows have no colour. */
function healthOf(ready) {
  const [have, want] = String(ready).toLowerCase().split("/");
  if (have === "true" || +have >= +want) return "running";
  return have === "false" || +have < +want ? "unready" : "unknown";
}

function view({ kind, group, namespaced, path }, { columnDefinitions, rows, metadata }) {
  const all = (columnDefinitions ?? []).map((column, index) => ({ ...column, index }));
  const shown = all.filter(({ priority }) => !priority);
  const ready = all.findIndex(({ name }) => name.toLowerCase() === "ready");
  const titles = shown.map(({ name }) => name);
  if (namespaced && titles.length) titles.splice(1, 0, "Namespace");
  const items = (rows ?? []).map(({ cells, object: { metadata: meta } }) => {
    const { uid, name, namespace, labels } = meta;
    // Prefer the watched state, because the table shows a pod on a lost node as ready.
    const known = pods.get(uid) ?? nodes.get(uid);
    const better = { Ready: known?.ready, Status: known?.status };
    const texts = shown.map((column) => String(better[column.name] ?? cells[column.index] ?? ""));
    const health = known?.health ?? healthOf(cells[ready]);
    if (namespaced) texts.splice(1, 0, namespace);
    const time = Date.parse(meta.creationTimestamp);
    const [key, text] = [sortable(`${name} ${namespace}`), texts.join(" ").toLowerCase()];
    return { kind, group, uid, name, namespace, labels, texts, time, key, text, health };
  });
  const order = (title, index) => (one, other) =>
    (title === "Age"
      ? other.time - one.time
      : one.texts[index].localeCompare(other.texts[index], "en", { numeric: true })) || byName(one, other);
  function measure(title, index) {
    const longest = Math.min(48, Math.max(title.length, ...items.map(({ texts }) => texts[index].length)));
    const characters = longest + (index ? 1 : 4); // the first column is bold and has a dot
    return [PIXELS_PER_CHARACTER * Math.min(characters, index ? 20 : 28), characters];
  }
  return {
    id: `${path} ${titles}`,
    title: `${kind} objects`,
    items: new Map(items.map((item) => [item.uid, item])),
    note: metadata.continue && `Only the first ${MOST.toLocaleString("en")} are shown and searched.`,
    columns: titles.map((title, index) => [title, order(title, index)]),
    widths: titles.map(measure),
    ...textRows(titles),
  };
}

/** The part of a view that draws the `texts` of each item. */
export function textRows(titles) {
  return {
    height: 36,
    states: {},
    create: () => make("div", { className: "row any" }, titles.map(() => make("span"))),
    update(slot, item) {
      slot.dataset.health = item.health;
      slot.title = item.texts.join("   ");
      item.texts.forEach((text, index) => setText(slot.children[index], text));
    },
  };
}
