// The details panel for one object.

import { read } from "./api.js";
import { events, eventsOf, nodes, pods, podsOf } from "./cluster.js";
import { age, byName, count, isKnown, make, setText } from "./dom.js";
import { explanation } from "./explanation.js";
import { log } from "./log.js";
import { objectSections } from "./object.js";
import { serviceSection } from "./services.js";
import { hasPods, mergedLogs } from "./workload.js";

const MOST_PODS = 200;
const MOST_EVENTS = 8;
const panel = document.getElementById("details");

const WATCHED = { Pod: pods, Node: nodes, Event: events };

let shown = null;
let followLog;
let ending = new AbortController();

/** The kind of an object that the page watches, and "Other" for the rest. */
const typeOf = (item) => ("group" in item ? "Other" : item.kind);

export function openDetails(item) {
  item = pods.get(item.uid) ?? nodes.get(item.uid) ?? item;
  if (typeOf(item) === "Event") item = involved(item) ?? item;
  ending.abort();
  ending = new AbortController();
  shown = item;
  decision = null;
  const close = make("button", { className: "close", title: "Close (Esc)", ariaLabel: "Close" }, "×");
  close.addEventListener("click", closeDetails);
  panel.replaceChildren(
    make("header", {}, make("h2", {}, item.name), close, make("p", { className: "facts" })),
    ...PARTS[typeOf(item)](item),
  );
  panel.hidden = false;
  panel.scrollTop = 0;
  refreshDetails();
}

/** The pod or node that an event is about, if it still exists. */
function involved({ name: object, namespace }) {
  const [kind, name] = object.split("/");
  const isIt = (each) => each.name === name && (kind === "node" || each.namespace === namespace);
  return [...({ pod: pods, node: nodes }[kind]?.values() ?? [])].find(isIt);
}

export function closeDetails() {
  ending.abort();
  if (panel.contains(document.activeElement)) document.getElementById("list").focus();
  shown = null;
  panel.hidden = true;
  panel.replaceChildren();
}

/** Updates the panel with the current state of its object. */
export function refreshDetails() {
  if (!shown) return;
  const type = typeOf(shown);
  const now = type === "Other" ? shown : (WATCHED[type].get(shown.uid) ?? { ...shown, status: "deleted" });
  const isNew = ["status", "ready", "restarts", "node"].some((name) => now[name] !== shown[name]);
  shown = now;
  showFacts();
  if (isNew && type === "Pod") {
    explain(now);
    if (!/^(Terminating|deleted)$/.test(now.status)) followLog(); // otherwise its last lines stay
  }
  if (type === "Node") showNode();
  if (type !== "Event") showEvents();
}

function showFacts() {
  const { kind, group, namespace, node, health, status, ready, time, zone, version, address, reason } = shown;
  const facts = panel.querySelector(".facts");
  facts.dataset.health = status === "deleted" ? "completed" : group === undefined ? health : "unknown";
  const texts = {
    Pod: [`${ready} ready`, namespace, node && `on ${node}`, shown.simulated && "simulated"],
    Node: [zone, version, address],
    Event: [reason, namespace],
    Other: [kind, group, namespace],
  }[typeOf(shown)];
  setText(facts, [status, ...texts, time && age(time)].filter(Boolean).join(" · "));
}

const sections = (item) => objectSections(item, openDetails, ending.signal);

function podParts(pod) {
  const why = make("section", { className: "why", ariaLabel: "Why" });
  const logs = make("section", { className: "log", ariaLabel: "Log" });
  const placement = make("section", { className: "placement", ariaLabel: "Scheduling" });
  const { family, yaml } = sections(pod);
  explain(pod, [why, placement]);
  followLog = log(logs, pod, ending.signal);
  return [why, logs, eventSection(), family, placement, yaml];
}

function otherParts(item) {
  const { conditions, family, yaml } = sections(item);
  return [conditions, ...workloadParts(item), family, eventSection(), yaml];
}

function workloadParts(item) {
  if (!hasPods(item)) return [];
  if (item.kind !== "Service") return [mergedLogs(item, ending.signal)]; // its pods are among its dependents
  const members = make("section", { className: "pods", ariaLabel: "Pods" });
  const logs = mergedLogs(item, ending.signal, (found) => showPods(members, found));
  return [serviceSection(item, ending.signal), members, logs];
}

/** For an event about another kind of object, or about a deleted object. */
function eventParts({ message }) {
  return [make("section", { ariaLabel: "Message" }, make("p", { className: "text" }, message))];
}

const PARTS = { Pod: podParts, Node: nodeParts, Event: eventParts, Other: otherParts };

function eventSection() {
  return make("section", { className: "events", ariaLabel: "Events" });
}

function showEvents() {
  const found = eventsOf(shown, MOST_EVENTS);
  const section = panel.querySelector(".events");
  section.hidden = !found.length;
  if (
    isKnown(
      section,
      found.map(({ uid, count: times }) => `${uid} ${times}`),
    )
  ) {
    section.querySelectorAll("time").forEach((time, index) => setText(time, age(found[index].time)));
    return;
  }
  const rows = found.map(({ time, reason, message }) => [
    make("time", {}, age(time)),
    make("span", {}, reason),
    make("span", {}, message),
  ]);
  section.replaceChildren(make("h3", {}, "Events"), make("div", { className: "happened" }, rows.flat()));
}

/** The scheduling decision for the displayed pod. It is cached, because it never changes. */
let decision = null;
let questions = 0;

async function explain(pod, places = panel.querySelectorAll(".why, .placement")) {
  const [section] = places;
  const { signal } = ending;
  const question = ++questions;
  section.ariaBusy = true;
  try {
    const query = new URLSearchParams({ namespace: pod.namespace, name: `pod/${pod.name}` });
    if (decision) query.set("decision", "known");
    const answer = await (await read(`why?${query}`, { signal })).json();
    if (question !== questions) return; // the pod has changed again
    answer.decision ??= decision;
    if (pod.node) decision = answer.decision;
    explanation(answer).forEach((parts, index) => places[index].replaceChildren(...parts));
  } catch (error) {
    if (!signal.aborted) section.replaceChildren(make("p", {}, error.message));
  }
  section.ariaBusy = false;
}

function nodeParts(node) {
  const { conditions, family, yaml } = sections(node);
  const room = make("section", { className: "room", ariaLabel: "Resources and taints" });
  const onIt = make("section", { className: "pods", ariaLabel: "Pods" });
  return [conditions, room, eventSection(), onIt, family, yaml];
}

function showNode() {
  const section = panel.querySelector(".room");
  const facts = [
    ...shown.taints.map(({ key, value, effect }) => ["taint", `${key}=${value ?? ""}:${effect}`]),
    ...Object.entries(shown.resources),
  ];
  const terms = facts.flatMap(([name, text]) => [make("dt", {}, name), make("dd", {}, text)]);
  if (!isKnown(section, facts)) section.replaceChildren(make("dl", {}, terms));
  showPods(panel.querySelector(".pods"), podsOf(shown.name));
}

function showPods(section, members) {
  const found = [...members].sort(byName);
  if (
    isKnown(
      section,
      found.map(({ uid, health }) => `${uid} ${health}`),
    )
  )
    return;
  const buttons = found.slice(0, MOST_PODS).map((pod) => {
    const button = make("button", {}, `${pod.namespace} / ${pod.name}`);
    button.dataset.health = pod.health;
    button.addEventListener("click", () => openDetails(pod));
    return button;
  });
  section.replaceChildren(make("h3", {}, count(found.length, "pod")), ...buttons);
}
