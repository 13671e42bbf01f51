// The page's copy of the cluster state. Watches update it, and it is drawn at most once per frame.

import { read, TABLE } from "./api.js";
import { reportConnection } from "./connection.js";
import { sortable } from "./dom.js";
import { follow, toRows } from "./follow.js";
import { lastState } from "./last_known.js";
import { amounts, requests } from "./load.js";

/** The states by which objects are counted and coloured. */
export const HEALTH = ["failing", "unready", "waiting", "running", "completed"];
const WAITING =
  /^(Pending|ContainerCreating|PodInitializing|SchedulingGated|Terminating|Unknown|Init:\d+\/\d+)$/;
const MOST_EVENTS = 10_000;

export const pods = new Map();
export const nodes = new Map();
export const events = new Map();
/** Those of the three maps that have not been listed yet. */
export const loading = new Set([pods, nodes, events]);
/** Those that lack some of the cluster's objects, because there are too many. */
export const incomplete = new Set();
const onNode = new Map();

let changed = () => {};

/** The pods on a node. */
export function podsOf(name) {
  return onNode.get(name) ?? new Set();
}

export const podsByUid = (uids) => uids.map((uid) => pods.get(uid)).filter(Boolean);

/** Compares two events. Their ages are rounded, so they can't give the order. */
export const newestFirst = (one, other) => other.seen - one.seen || other.version - one.version;

/** The events of an object, newest first, without those of another one that has the same name. */
export function eventsOf({ kind, group = "", namespace = "", name, uid }) {
  function isAboutIt({ about }) {
    if (about.uid && uid) return about.uid === uid;
    const isOfKind = about.kind === kind && (about.group ?? group) === group;
    return isOfKind && about.name === name && (about.namespace ?? "") === namespace;
  }
  return [...events.values()].filter(isAboutIt).sort(newestFirst);
}

/** Adds an object's events to the page's copy, if that may lack them. */
export async function completeEventsOf({ name }, signal) {
  if (!incomplete.has(events)) return;
  const query = new URLSearchParams({ fieldSelector: `involvedObject.name=${name}`, includeObject: "Object" });
  const table = await (await read(`api/v1/events?${query}`, { accept: TABLE, signal })).json();
  for (const { row, object } of toRows(table)) put(events, event(row, object));
  changed();
}

/** Starts watching nodes, pods and events. `onChange` is called after changes. */
export function start(onChange) {
  changed = onChange;
  const kinds = [
    ["nodes", nodes, node, { includeObject: "Object" }],
    ["pods", pods, pod, { includeObject: "Object" }],
    ["events", events, event, { most: MOST_EVENTS, includeObject: "Object" }],
  ];
  return Promise.all(
    kinds.map(([plural, items, convert, options]) =>
      follow(plural, {
        ...options,
        take(rows) {
          for (const { row, object } of rows) put(items, convert(row, object));
          changed();
        },
        remove(uid) {
          drop(items, uid);
          changed();
        },
        keepOnly(uids, hasMore) {
          for (const uid of items.keys()) if (!uids.has(uid)) drop(items, uid);
          incomplete[hasMore ? "add" : "delete"](items);
          finishLoading(plural, items);
        },
        connected: (works) => reportConnection(plural, works),
      }),
    ),
  );
}

function finishLoading(plural, items) {
  loading.delete(items);
  lastState.set(plural, items);
  changed();
}

/** Fills the lists that have not loaded with what the page had before its reload. */
export function restoreLastKnown() {
  for (const [plural, items] of Object.entries({ nodes, pods, events })) {
    if (!loading.has(items) || !lastState.has(plural)) continue;
    for (const [, item] of lastState.get(plural)) put(items, item);
    finishLoading(plural, items);
  }
}

function put(items, item) {
  drop(items, item.uid);
  items.set(item.uid, item);
  if (items === pods && item.node) {
    if (!onNode.has(item.node)) onNode.set(item.node, new Set());
    onNode.get(item.node).add(item);
  }
  if (items === events && items.size > 2 * MOST_EVENTS) {
    const oldest = [...items.values()].sort((one, other) => one.time - other.time);
    for (const { uid } of oldest.slice(0, MOST_EVENTS)) items.delete(uid);
    incomplete.add(events);
  }
}

function drop(items, uid) {
  const old = items.get(uid);
  items.delete(uid);
  if (items === pods) onNode.get(old?.node)?.delete(old);
}

const known = (value) => (value === "<none>" ? "" : value);

function podHealth(word, isReady) {
  if (word === "Completed") return "completed";
  if (word === "Running" || word === "NotReady") return isReady ? "running" : "unready";
  return WAITING.test(word) ? "waiting" : "failing";
}

function pod(row, { metadata: { uid, name, namespace, labels, creationTimestamp }, spec, status }) {
  // The table has what the kubelet reported last: on a lost node a pod stays "1/1 Running". Only the
  // condition Ready says whether it gets traffic.
  const isReady = status.conditions?.some((each) => each.type === "Ready" && each.status === "True");
  const health = podHealth(row.Status, isReady);
  const word = health === "unready" ? "NotReady" : row.Status;
  const [ready, all] = row.Ready.split("/");
  const isStale = !isReady && ready === all && !spec.readinessGates;
  const node = known(row.Node);
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  const simulated = containers.some(({ containerID }) => /^(simulated|kwok):(?!..program-)/.test(containerID));
  return {
    kind: "Pod",
    uid,
    name,
    namespace,
    labels,
    node,
    health,
    status: word,
    simulated,
    startedContainers: containers.filter(({ containerID }) => containerID).map((each) => each.name),
    ready: isStale ? `?/${all}` : row.Ready,
    requests: /^(Succeeded|Failed)$/.test(status.phase) ? null : requests(spec),
    restarts: parseInt(row.Restarts),
    time: Date.parse(creationTimestamp),
    key: sortable(`${name} ${namespace}`),
    text: `${namespace}/${name} ${word} ${node}`.toLowerCase(),
  };
}

function node(row, { metadata: { uid, name, labels, creationTimestamp }, spec, status }) {
  const zone = labels?.["topology.kubernetes.io/zone"] ?? "";
  const health = row.Status === "Ready" ? "running" : row.Status.startsWith("Ready") ? "waiting" : "failing";
  return {
    kind: "Node",
    uid,
    name,
    labels,
    health,
    status: row.Status,
    zone,
    taints: spec.taints ?? [],
    resources: status.allocatable ?? {},
    allocatable: amounts(status.allocatable),
    version: row.Version,
    address: known(row["Internal-IP"]),
    time: Date.parse(creationTimestamp),
    key: sortable(name),
    text: `${name} ${row.Status} ${zone}`.toLowerCase(),
  };
}

/** When an event last happened, in microseconds of the cluster's clock. */
function lastSeen({ metadata, series, lastTimestamp, firstTimestamp, eventTime }) {
  const stamp = series?.lastObservedTime ?? lastTimestamp ?? firstTimestamp ?? eventTime ?? metadata.creationTimestamp;
  const time = 1000 * Date.parse(stamp);
  // Most timestamps have whole seconds, but a recorder ends the name with the nanoseconds of the first occurrence.
  const exact = Number.parseInt(metadata.name.split(".").at(-1), 16) / 1000;
  return Math.abs(exact - time) < 1e6 ? exact : time;
}

/** A kubelet gives its node's name in place of the uid. Without an API version, the group is unknown. */
function involved({ kind, apiVersion, namespace, name, uid }) {
  const group = apiVersion?.replace(/\/?[^/]*$/, "");
  return { kind, group, namespace, name, uid: uid === name ? undefined : uid };
}

function event(row, object) {
  const { uid, name, namespace, labels, resourceVersion } = object.metadata;
  const about = involved(object.involvedObject);
  const isCustom = about.group?.includes(".") && !about.group.endsWith(".k8s.io");
  const title = isCustom ? row.Object.replace("/", `.${about.group}/`) : row.Object;
  const seen = lastSeen(object);
  return {
    kind: "Event",
    uid,
    namespace,
    name,
    labels,
    title,
    about,
    health: row.Type === "Normal" ? "running" : "failing",
    reason: row.Reason,
    message: row.Message.trim(),
    count: row.Count,
    time: 1000 * Math.floor(seen / 1e6),
    seen,
    version: Number(resourceVersion),
    key: sortable(`${namespace}/${title}`),
    text: `${namespace}/${row.Object} ${title} ${row.Reason} ${row.Message}`.toLowerCase(),
  };
}
