// The panel's sections for any object: its conditions, its owners and dependents, and its YAML.

import { isOutage, poll, read } from "./api.js";
import { pods } from "./cluster.js";
import { isKnown, make } from "./dom.js";
import { open } from "./place.js";

/**
 * Returns three sections that update until the signal aborts. `onRead` is called with the description of whatever
 * has the object's name, or with null. If that is not the object, the sections keep their last content.
 */
export function objectSections(item, onRead, signal) {
  const { kind, group = "", namespace = "", name } = item;
  const section = (className, ariaLabel) => make("section", { className, ariaLabel, hidden: true });
  const conditions = section("conditions", "Conditions");
  const family = section("family", "Owners and dependents");
  const yaml = section("yaml", "YAML");
  const query = new URLSearchParams({ kind, group, namespace, name });
  poll(signal, async () => {
    try {
      const found = await (await read(`object?${query}`, { signal })).json();
      onRead(found);
      if (signal.aborted) return;
      showConditions(conditions, found.status?.conditions);
      showFamily(family, item, found);
      if (!isKnown(yaml, [found.yaml])) yaml.replaceChildren(...yamlParts(found.yaml));
    } catch (error) {
      if (error.status === 404) return onRead(null);
      if (isOutage(error)) return;
      conditions.hidden = family.hidden = true;
      if (!isKnown(yaml, [error.message])) yaml.replaceChildren(make("p", {}, error.message));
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
    const button = make("button", {}, make("small", {}, each.kind), make("span", {}, each.name), state);
    button.disabled = each === item || each.missing;
    button.ariaCurrent = each === item;
    button.style.setProperty("--level", level);
    button.addEventListener("click", () => open(each));
    return button;
  });
  section.replaceChildren(
    make("h3", {}, "Owners and dependents"),
    make("div", {}, buttons),
    ...notes.map((text) => make("p", { className: "note" }, text)),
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
