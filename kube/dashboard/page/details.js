// The details panel for one object.

import { isOutage, poll, read, readLastKnown } from "./api.js";
import { age } from "./clock.js";
import { completeEventsOf, events, eventsOf, nodes, pods, podsOf } from "./cluster.js";
import { byName, count, isKnown, make, makeNote, setText } from "./dom.js";
import { explanation, finding } from "./explanation.js";
import { logSection } from "./log.js";
import { describeObject, objectSections } from "./object.js";
import { go, linkTo, open } from "./place.js";
import { serviceSection } from "./services.js";
import { hasPods, mergedLogs } from "./workload.js";

const MOST_PODS = 200;
const panel = document.getElementById("details");

const WATCHED = { Pod: pods, Node: nodes, Event: events };

/** The object, as it was last seen. */
let shown = null;
/** Its kind if the page has it from a watch, and otherwise "Other". */
let type;
/** Ends the requests for the object. They go by name, so they must end when it is deleted. */
let ending = new AbortController();

function findWatched({ kind, group, namespace = "", name, uid }) {
  const items = group ? undefined : WATCHED[kind];
  if (uid) return items?.get(uid);
  return [...(items?.values() ?? [])].find((each) => each.name === name && (each.namespace ?? "") === namespace);
}

export const getOpenUid = () => shown?.uid;

/** `object` has a kind, a group, a namespace, a name and perhaps a uid. */
export function openDetails(object) {
  const watched = findWatched(object);
  ending.abort();
  ending = new AbortController();
  shown = watched ?? object;
  type = watched?.kind ?? "Other";
  const close = make("button", { className: "close", title: "Close (Esc)", ariaLabel: "Close" }, "×");
  close.addEventListener("click", () => go({ open: "" }));
  const lines = ["facts", "successor"].map((className) => make("p", { className }));
  const header = make("header", {}, make("h2", {}, shown.title ?? shown.name), close, lines);
  panel.replaceChildren(header, ...PARTS[type](shown));
  panel.hidden = false;
  panel.scrollTop = 0;
  const { signal } = ending;
  poll(signal, () => completeEventsOf(object, signal));
  refreshDetails();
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
  if (shown.status !== "deleted") {
    const watched = findWatched(shown);
    if (watched && type === "Other") return openDetails(shown); // its list has arrived
    if (watched) shown = watched;
    else if (type !== "Other") markDeleted();
  }
  showFacts();
  if (shown.status === "deleted" && type !== "Other") showSuccessor(findWatched({ ...shown, uid: "" }));
  if (type === "Node") showNode();
  if (type !== "Event") showEvents();
}

/** Takes what the server has under the object's name: a description, or null. */
function onRead(found) {
  if (!found || (shown.uid && shown.uid !== found.uid)) {
    markDeleted();
  } else if (type === "Other" && !shown.time) {
    const { group, namespace, uid, created } = found;
    const isGroupNew = shown.group !== group;
    shown = { ...shown, group, namespace, uid, time: Date.parse(created) };
    if (isGroupNew) openDetails(shown); // a workload has more sections
  }
  refreshDetails();
}

function markDeleted() {
  ending.abort();
  ending = new AbortController();
  shown = { ...shown, status: "deleted" };
  for (const section of panel.querySelectorAll(".conditions, .family, .addresses, .pods")) section.hidden = true;
  if (type === "Pod") explainDeletion(shown, panel.querySelector(".why")).catch(() => {});
  if (type === "Other") followSuccessor(shown, ending.signal);
}

/** No watch reports a new object of this kind. */
function followSuccessor(object, signal) {
  poll(signal, async () => showSuccessor(await describeObject(object, signal)));
}

async function explainDeletion({ namespace, name }, section) {
  section.replaceChildren(make("p", {}, "The pod is deleted."));
  const { pod, deleted } = await (await read(`why?${new URLSearchParams({ namespace, name: `pod/${name}` })}`)).json();
  if (!pod) section.replaceChildren(...deleted.map(finding)); // otherwise the answer is about a new pod
}

function showSuccessor(found) {
  const line = panel.querySelector(".successor");
  const uid = found?.uid === shown.uid ? undefined : found?.uid;
  if (isKnown(line, [uid])) return;
  line.replaceChildren(uid ? linkTo({ ...shown, uid }, `A new ${shown.kind} has this name.`) : "");
}

function showFacts() {
  const { kind, group, namespace, node, health, status, ready, time, zone, version, address, reason } = shown;
  const facts = panel.querySelector(".facts");
  const isDeleted = status === "deleted";
  facts.dataset.health = isDeleted ? "completed" : (health ?? "unknown");
  const texts = {
    Pod: [!isDeleted && `${ready} ready`, namespace, node && `on ${node}`, shown.simulated && "simulated"],
    Node: [zone, version, address],
    Event: [reason, namespace],
    Other: [kind, group, namespace],
  }[type];
  const state = isDeleted && !shown.uid ? "not found" : status;
  setText(facts, [state, ...texts, !isDeleted && time && age(time)].filter(Boolean).join(" · "));
}

const sections = (item) => objectSections(item, onRead, ending.signal);

function podParts(pod) {
  const why = make("section", { className: "why", ariaLabel: "Why" });
  const placement = make("section", { className: "placement", ariaLabel: "Scheduling" });
  const { family, yaml } = sections(pod);
  followExplanation(pod, [why, placement], ending.signal);
  return [why, logSection(pod, ending.signal), eventSection(), family, placement, yaml];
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

function eventParts(event) {
  const { message, about, title } = event;
  const lines = [make("p", { className: "text" }, message), make("p", {}, "About ", linkTo(about, title))];
  return [make("section", { ariaLabel: "Message" }, lines), sections(event).yaml];
}

const PARTS = { Pod: podParts, Node: nodeParts, Event: eventParts, Other: otherParts };

function eventSection() {
  return make("section", { className: "events", ariaLabel: "Events" });
}

function showEvents() {
  const found = eventsOf(shown);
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

/** The answer depends on nodes, volumes and other pods too, so no change of the pod shows when it is outdated. */
function followExplanation({ namespace, name, uid }, places, signal) {
  /** It never changes once the pod has a node. */
  let decision = null;
  poll(signal, async () => {
    const query = new URLSearchParams({ namespace, name: `pod/${name}`, uid, ...(decision && { decision: "known" }) });
    try {
      const answer = await readLastKnown(`why?${query}`, { signal });
      answer.decision ??= decision;
      if (answer.pod?.node) decision = answer.decision;
      if (isKnown(places[0], [JSON.stringify([answer.pod?.findings, answer.pod?.notes, answer.decision])])) return;
      explanation(answer).forEach((parts, index) => places[index].replaceChildren(...parts));
    } catch (error) {
      if (isOutage(error) || isKnown(places[0], [error.message])) return;
      places[0].replaceChildren(make("p", {}, error.message));
    }
  });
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
    button.addEventListener("click", () => open(pod));
    return button;
  });
  section.replaceChildren(make("h3", {}, count(found.length, "pod")), ...buttons);
  if (found.length > MOST_PODS) section.append(makeNote(`These are the first ${MOST_PODS}.`));
}
