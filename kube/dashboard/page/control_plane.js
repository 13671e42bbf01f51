// The Control plane tab: the path of a write, what holds it up, and the tables of actors, members and watches.

import { poll, read, Refused } from "./api.js";
import { drawCharts } from "./charts.js";
import { count, make, number, update } from "./dom.js";
import { refreshHealth, showHealth, showSilence } from "./health.js";
import { lastState } from "./last_known.js";

const PAUSE = 1000;
const MOST_NOTES = 4;
const BACKLOGS = {
  apiServer: "the API server",
  store: "the store",
  watches: "the watch streams",
  scheduler: "the scheduler",
  controllers: "a controller",
  kubelets: "the kubelets",
  events: "the recording of Events",
};
const STAGE_BY_PATH = [
  [/^\/api-server/, "apiServer"],
  [/^\/store-/, "store"],
  [/^\/scheduler(\/|$)/, "scheduler"],
  [/^\/controller-manager(\/|$)/, "controllers"],
  [/^\/kubelet-/, "kubelets"],
];
const STAGE_BY_AREA = { store: "store", nodes: "kubelets", workloads: "clients", "your code": "clients" };
const HEALTH_BY_PROBLEM = { slow: "busy", failing: "failing" };
const HEALTH_BY_ROLE = { leader: "running", follower: "running", stopped: "failing", unknown: "completed" };

const percent = (fraction) => `${number(100 * fraction)} %`;
const small = (text) => make("small", {}, text);
const stageOf = ({ path, isApplication }) =>
  isApplication ? "clients" : STAGE_BY_PATH.find(([pattern]) => pattern.test(path))?.[1];
const clientOf = ({ user, userAgent }) => userAgent || user.replace(/^system:/, "");
const healthOfMember = ({ role }) => HEALTH_BY_ROLE[role] ?? "waiting";

/** The parts add up: bytes wait in the sockets, events in a queue, and revisions in the store's history. */
function describeLag({ unreadBytes, unreadEvents, revisionsBehind }) {
  const parts = [
    unreadBytes && (unreadBytes < 1000 ? count(unreadBytes, "byte") : `${number(unreadBytes / 1000)} kB`),
    unreadEvents && count(unreadEvents, "event"),
    revisionsBehind && count(revisionsBehind, "revision"),
  ];
  return new Intl.ListFormat("en-GB").format(parts.filter(Boolean)) || "0";
}

/** Returns where work waits at this moment. That is normal under load: only the health says when it is too much. */
function listQueues({ throttled, actors, kubelets, watches }) {
  const notes = [];
  const add = (stage, text) => notes.push({ stage, health: "busy", text });
  for (const { backlog, resource, writesPerSecond } of throttled) {
    const text = `Writes of ${resource} are throttled by a backlog in ${BACKLOGS[backlog]}`;
    add(backlog === "events" ? "kubelets" : backlog, `${text}: ${number(writesPerSecond)} a second are delayed.`);
  }
  for (const actor of [...actors.items, ...kubelets.items].filter(({ problem }) => problem === "slow")) {
    const waiting = actor.queued ? count(actor.queued, "item") : count(actor.depth, "message");
    add(stageOf(actor), `${actor.path.slice(1)} has ${waiting} waiting.`);
  }
  for (const watch of watches.items.filter(({ isBehind }) => isBehind))
    add("watches", `A watch of ${watch.resource} by ${clientOf(watch)} is ${describeLag(watch)} behind.`);
  return notes;
}

function listFailingStages({ checks }) {
  const findStage = ({ area, name }) => STAGE_BY_AREA[area] ?? stageOf({ path: `/${name}` }) ?? name;
  const failing = checks.filter(({ status }) => status === "unhealthy");
  return failing.map((check) => ({ stage: findStage(check), health: "failing" }));
}

function drawEdge(rate, unit) {
  const edge = make("div", { className: rate ? "edge" : "edge idle" }, make("b", {}, number(rate)), make("i"));
  edge.append(small(`${unit}/s`));
  edge.style.setProperty("--thickness", `${Math.round(1 + 1.5 * Math.log10(1 + rate))}px`);
  return edge;
}

function drawDiagram(report, findings) {
  const { store, actors, kubelets, watches } = report;
  function drawStage(name, title, ...content) {
    const box = make("div", { className: "stage", "data-stage": name }, make("h3", {}, title), ...content);
    const finding = findings.find(({ stage }) => stage === name);
    if (finding) box.dataset.health = finding.health;
    return box;
  }
  function describeWaiting(name, absent = "not running here") {
    const own = actors.items.filter((actor) => stageOf(actor) === name);
    if (!own.length && actors.count === actors.items.length) return absent;
    return `${number(own.reduce((sum, { depth, queued }) => sum + depth + queued, 0))} waiting`;
  }
  const members = store.members.map((member) => {
    const label = `#${member.id.slice(0, 4)} ${member.role}`;
    return make("p", { className: member.role, "data-health": healthOfMember(member) }, label);
  });
  const receivers = [
    ["scheduler", "Scheduler", describeWaiting("scheduler")],
    ["controllers", "Controllers", describeWaiting("controllers")],
    ["kubelets", count(kubelets.count, "kubelet"), `${number(kubelets.depth)} waiting`],
    ["clients", "Applications", describeWaiting("clients", "and this page")],
  ].flatMap(([name, title, note]) => [
    drawEdge(watches.eventsPerSecond[name], "events"),
    drawStage(name, title, small(note)),
  ]);
  const watchCounts = [`${number(watches.count)} open`, `${number(watches.behind)} behind`];
  return [
    drawStage("writers", "Clients", small(report.throttled.length ? "throttled" : "and components")),
    drawEdge(report.requestsPerSecond, "requests"),
    drawStage("apiServer", "API server", small(`${count(report.pendingWrites, "write")} pending`)),
    drawEdge(report.writesPerSecond, "writes"),
    drawStage("store", "Store", members, small(store.problem || `revision ${number(store.revision)}`)),
    drawEdge(report.revisionsPerSecond, "revisions"),
    drawStage("watches", "Watch streams", watchCounts.map(small)),
    make("div", { className: "receivers" }, receivers),
  ];
}

function drawRow(health, name, ...cells) {
  const drawCell = (cell) => make("td", { className: cell === "0" ? "zero" : "" }, cell);
  return make("tr", { "data-health": health }, make("th", { scope: "row" }, name), cells.map(drawCell));
}

function drawGauge(fraction, ...text) {
  const gauge = make("span", { className: fraction >= 0.0005 ? "gauge" : "gauge zero" }, text);
  gauge.style.setProperty("--filled", `${100 * Math.min(1, fraction)}%`);
  return gauge;
}

/** The API server passes its own `rate`, because requests bypass its mailbox and its handler. */
function drawActor(actor, name, level, rate) {
  const { state = "running", depth, capacity, queued, busy, lastFailure } = actor;
  const notes = [actor.isApplication && actor.kind, state !== "running" && state, queued && `${number(queued)} queued`];
  if (actor.retries) notes.push(`${number(actor.retries)} retried`);
  const row = drawRow(
    HEALTH_BY_PROBLEM[actor.problem] ?? (state === "running" ? "running" : "completed"),
    [name, " ", small(notes.filter(Boolean).join(" · ")), lastFailure ? make("p", {}, lastFailure) : null],
    drawGauge(depth / capacity, number(depth), small(` / ${number(capacity)}`)),
    rate ?? number(actor.messagesPerSecond),
    rate ? "–" : drawGauge(busy, percent(busy)),
    number(actor.restarts),
  );
  row.style.setProperty("--level", level);
  return row;
}

function drawActors({ actors, kubelets, requestsPerSecond }) {
  const levels = new Map();
  const rows = actors.items
    .toSorted((one, other) => other.isApplication - one.isApplication)
    .map((actor) => {
      const { path } = actor;
      const parent = path.slice(0, path.lastIndexOf("/"));
      // An actor whose parent is not listed shows its whole path.
      const level = (levels.get(parent) ?? -1) + 1;
      levels.set(path, level);
      const rate = path === "/api-server" ? [number(requestsPerSecond), small(" requests")] : undefined;
      return drawActor(actor, path.slice(level ? parent.length + 1 : 1), level, rate);
    });
  const listed = kubelets.items.length;
  const which = listed && listed < kubelets.count ? `, and the ${listed} busiest` : "";
  if (kubelets.count) rows.push(drawActor(kubelets, `${count(kubelets.count, "kubelet")} in total${which}`, 0));
  return [...rows, ...kubelets.items.map((actor) => drawActor(actor, actor.path.slice(1), 1))];
}

function drawMember(member) {
  const { id, role, term, appliedIndex, lag } = member;
  const shown = role === "leader" ? make("b", {}, role) : role;
  return drawRow(healthOfMember(member), id, shown, number(term), number(appliedIndex), number(lag));
}

function drawWatch(watch) {
  return drawRow(
    watch.isBehind ? "busy" : "running",
    [clientOf(watch), " ", small(watch.userAgent && watch.user)],
    [watch.resource, " ", small(`${watch.namespace && `in ${watch.namespace}`} ${watch.selector}`)],
    number(watch.eventsPerSecond),
    describeLag(watch),
  );
}

function draw(report) {
  const queues = listQueues(report);
  const notes = queues.slice(0, MOST_NOTES).map(({ health, text }) => make("li", { "data-health": health }, text));
  if (queues.length > MOST_NOTES)
    notes.push(make("li", {}, `Work waits in ${count(queues.length - MOST_NOTES, "more place")}.`));
  update("#diagram", drawDiagram(report, [...listFailingStages(report.health), ...queues]));
  update("#charts", drawCharts(report));
  update("#load", notes);
  update("#actors tbody", drawActors(report));
  update("#members tbody", report.store.members.map(drawMember));
  update("#watches tbody", report.watches.items.map(drawWatch));
  for (const name of ["actors", "watches"]) {
    const { count: total, items } = report[name];
    update(`#${name} h2`, [small(total > items.length ? `the ${items.length} busiest of ${number(total)}` : "")]);
  }
}

/** Keeps the tab up to date until the signal aborts. */
export function followControlPlane(section, signal) {
  async function refresh() {
    try {
      const timeout = AbortSignal.timeout(10 * PAUSE);
      const report = await (await read("debug/control-plane", { signal: timeout })).json();
      lastState.set("report", report);
      showHealth(report.health);
      draw(report);
      section.classList.remove("stale");
    } catch (error) {
      section.classList.add("stale");
      if (lastState.has("report") && !section.querySelector("tbody tr")) draw(lastState.get("report"));
      if (error instanceof Refused) await refreshHealth();
      else showSilence();
    }
  }
  section.classList.add("stale");
  poll(signal, refresh, PAUSE);
}
