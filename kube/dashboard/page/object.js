// The panel's sections for any object: its conditions, its owners and dependents, and its YAML.

import { isOutage, poll, readLastKnown } from "./api.js";
import { pods } from "./cluster.js";
import { NEVER_LOADED } from "./connection.js";
import { isKnown, make, makeNote } from "./dom.js";
import { open } from "./place.js";

/** Returns the server's description of whatever has the object's name, or null. */
export async function describeObject({ kind, group = "", namespace = "", name, uid = "" }, signal) {
  // The server ignores the uid. It keeps the last known description of an earlier object from being used.
  const query = new URLSearchParams({ kind, group, namespace, name, uid });
  try {
    return await readLastKnown(`object?${query}`, { signal });
  } catch (error) {
    if (error.status === 404) return null;
    throw error;
  }
}

/**
 * Returns three sections that update until the signal aborts. `onRead` is called with the description of whatever
 * has the object's name, or with null. If that is not the object, the sections keep their last content.
 */
export function objectSections(item, onRead, signal) {
  const section = (className, ariaLabel) => make("section", { className, ariaLabel, hidden: true });
  const conditions = section("conditions", "Conditions");
  const family = section("family", "Owners and dependents");
  const yaml = section("yaml", "YAML");
  poll(signal, async () => {
    try {
      const found = await describeObject(item, signal);
      onRead(found);
      if (signal.aborted) return;
      showConditions(conditions, found.status?.conditions);
      showFamily(family, { ...item, label: found.label }, found);
      if (!isKnown(yaml, [found.yaml])) yaml.replaceChildren(...yamlParts(found.yaml));
    } catch (error) {
      if (signal.aborted || (isOutage(error) && !yaml.hidden)) return;
      const message = isOutage(error) ? NEVER_LOADED : error.message;
      conditions.hidden = family.hidden = true;
      if (!isKnown(yaml, [message])) yaml.replaceChildren(make("p", {}, message));
    }
    yaml.hidden = false;
  });
  return { conditions, family, yaml };
}

/** The status of a custom resource can have any shape. */
function showConditions(section, given) {
  const found = Array.isArray(given) ? given.filter((each) => each?.type) : [];
  const terms = found.map(({ type, status, reason, message }) => [`${type}: ${status}`, message || reason]);
  section.hidden = !terms.length;
  if (isKnown(section, terms)) return;
  const parts = terms.flatMap(([term, text]) => [make("dt", {}, term), make("dd", {}, text)]);
  section.replaceChildren(make("h3", {}, "Conditions"), make("dl", {}, parts));
}

/** One tree: the owners above the object, and its dependents below it. */
function showFamily(section, item, { owners, dependents, notes }) {
  const top = Math.max(0, ...owners.map(({ depth }) => depth));
  const rows = [
    ...owners.toReversed().map((each) => [each, top - each.depth]),
    [item, top],
    ...dependents.map((each) => [each, top + each.depth]),
  ];
  section.hidden = rows.length === 1 && !notes.length;
  const keys = rows.map(([{ uid, missing }]) => [uid, missing, pods.get(uid)?.status]);
  if (isKnown(section, [...keys, ...notes])) return;
  const buttons = rows.map(([each, level]) => {
    const pod = pods.get(each.uid);
    const state = make("small", {}, each.missing ? "does not exist" : pod?.status);
    if (pod) state.dataset.health = pod.health;
    const button = make("button", {}, make("small", {}, each.label), make("span", {}, each.name), state);
    button.disabled = each === item || each.missing;
    button.ariaCurrent = each === item;
    button.style.setProperty("--level", level);
    button.addEventListener("click", () => open(each));
    return button;
  });
  section.replaceChildren(
    make("h3", {}, "Owners and dependents"),
    make("div", {}, buttons),
    ...notes.map(makeNote),
  );
}

function yamlParts(text) {
  const copy = make("button", {}, "Copy");
  copy.addEventListener("click", async () => {
    await navigator.clipboard.writeText(text);
    copy.textContent = "Copied";
  });
  const parts = text.split(/(?<=^[ -]*)(\w[\w./-]*:)(?= |$)/m);
  const coloured = parts.map((part, index) => (index % 2 ? make("i", {}, part) : part));
  return [make("header", {}, make("h3", {}, "YAML"), copy), make("pre", {}, coloured)];
}
