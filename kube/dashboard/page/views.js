// What the main list shows: pods, nodes or events. The map shows the nodes in its own way.

import { age } from "./clock.js";
import { events, HEALTH, newestFirst, nodes, pods, podsOf } from "./cluster.js";
import { byName, count, make, setText } from "./dom.js";
import { pointTo } from "./place.js";

const byHealth = (one, other) =>
  HEALTH.indexOf(one.health) - HEALTH.indexOf(other.health) || byName(one, other);
const byTime = (one, other) => other.time - one.time || byName(one, other);

function cells(className, ...names) {
  return make(
    "div",
    { className },
    names.map((name) => make("span", { className: name })),
  );
}

function fill(slot, health, ...texts) {
  slot.dataset.health = health;
  texts.forEach((text, index) => setText(slot.children[index], text));
}

const PODS = {
  title: "Pods",
  items: pods,
  height: 36,
  states: {
    failing: "failing",
    unready: "not ready",
    waiting: "waiting",
    running: "ready",
    completed: "completed",
  },
  columns: Object.entries({
    Name: byName,
    Namespace: (one, other) => one.namespace.localeCompare(other.namespace) || byName(one, other),
    Status: byHealth,
    Ready: null,
    Restarts: (one, other) => other.restarts - one.restarts || byName(one, other),
    Node: (one, other) => one.node.localeCompare(other.node) || byName(one, other),
    Age: byTime,
  }),
  create: () => cells("row pod", "name", "namespace", "status", "ready", "restarts", "node", "age"),
  update(slot, pod) {
    const { health, name, namespace, status, ready, restarts, node, time } = pod;
    fill(slot, health, name, namespace, status, ready, String(restarts || ""), node, age(time));
    slot.classList.toggle("simulated", pod.simulated);
    const facts = [`${namespace} / ${name}`, status, node, pod.simulated && "simulated: its node runs no images"];
    slot.title = facts.filter(Boolean).join("\n");
  },
};

const NODES = {
  title: "Nodes",
  items: nodes,
  height: 104,
  width: 184,
  states: { failing: "not ready", waiting: "cordoned", running: "ready" },
  columns: Object.entries({
    Name: byName,
    Status: byHealth,
    Pods: (one, other) => podsOf(other.name).size - podsOf(one.name).size || byName(one, other),
    Age: byTime,
  }),
  create() {
    const [name, status] = ["name", "number"].map((className) => make("span", { className }));
    return make("div", { className: "tile" }, name, status, make("canvas"));
  },
  measure({ lastChild: canvas }) {
    const colours = getComputedStyle(canvas);
    const { clientWidth: width, clientHeight: height } = canvas;
    return {
      width,
      height,
      colours: Object.fromEntries(HEALTH.map((each) => [each, colours.getPropertyValue(`--${each}`)])),
    };
  },
  update(slot, node, room) {
    const found = podsOf(node.name);
    fill(slot, node.health, node.name, String(found.size));
    slot.title = `${node.name}: ${node.status}, ${count(found.size, "pod")}`;
    drawPods(slot.lastChild, [...found].sort(byHealth), room);
  },
};

const EVENTS = {
  title: "Events",
  items: events,
  height: 36,
  states: { failing: "warnings", running: "normal" },
  columns: Object.entries({
    Latest: newestFirst,
    Reason: (one, other) => one.reason.localeCompare(other.reason) || newestFirst(one, other),
    Object: byName,
    Message: null,
  }),
  create() {
    const row = cells("row event", "age", "status", "name", "message");
    row.children[2].replaceWith(make("a", { className: "name", tabIndex: -1 }));
    return row;
  },
  update(slot, event) {
    const times = event.count > 1 ? ` (${event.count} times)` : "";
    const object = `${event.namespace} / ${event.title}`;
    fill(slot, event.health, age(event.time), event.reason, object, `${event.message}${times}`);
    pointTo(slot.children[2], event.about);
    slot.title = `${event.reason}: ${object}\n${event.message}`;
  },
};

const MAP = { title: "Map", items: nodes, states: NODES.states, columns: [["Name", byName]] };

/** A placeholder until the table of a kind has loaded. */
const RESOURCES = { title: "Resources", items: new Map(), height: 36, states: {}, columns: [], isPlaceholder: true };

export const VIEWS = {
  pods: PODS,
  services: { ...RESOURCES, title: "Services" },
  nodes: NODES,
  map: MAP,
  events: EVENTS,
  resources: RESOURCES,
  controlPlane: { ...RESOURCES, title: "Control plane" },
};

const SIZES = [13, 11, 9, 7, 5, 3];

/** Draws a square for each pod in the colour of its state, at the largest size at which all fit. */
function drawPods(canvas, found, { width, height, colours }) {
  const perRow = (size) => Math.floor(width / size);
  const size = SIZES.find((each) => perRow(each) * Math.floor(height / each) >= found.length) ?? SIZES.at(-1);
  const scale = devicePixelRatio;
  canvas.width = width * scale;
  canvas.height = height * scale;
  const context = canvas.getContext("2d");
  context.scale(scale, scale);
  for (const [index, { health }] of found.entries()) {
    context.fillStyle = colours[health];
    context.fillRect(
      (index % perRow(size)) * size,
      Math.floor(index / perRow(size)) * size,
      size - 2,
      size - 2,
    );
  }
}
