// The cluster's health: the mark in the page's header, and the list in the Control plane tab.

import { poll, read } from "./api.js";
import { reportConnection } from "./connection.js";
import { count, make, setText, update } from "./dom.js";
import { linkTo } from "./place.js";

const TIMEOUT = 10_000;
const TABLE_BY_AREA = { store: "members", components: "actors", "your code": "actors" };
const COLOUR_BY_STATUS = { healthy: "running", unhealthy: "failing", "not checked": "completed" };

function showMark(status, text, title) {
  const mark = document.getElementById("mark");
  mark.dataset.health = COLOUR_BY_STATUS[status];
  mark.title = title;
  setText(mark, text);
}

const drawLine = (status, ...text) => make("li", { "data-health": COLOUR_BY_STATUS[status] }, text);

function drawCheck(check) {
  const verdict = make("span", { className: "verdict" }, check.status);
  return drawLine(check.status, verdict, " ", make("b", {}, linkToCause(check)), `: ${check.detail}`);
}

/** A cause leads to its object, or to the table that has its part. The host and the log have neither. */
function linkToCause({ area, name }) {
  const workload = /^([A-Z]\w*) (?:(\S+)\/)?(\S+)$/.exec(name);
  if (area === "workloads" && workload)
    return linkTo({ kind: workload[1], namespace: workload[2] ?? "default", name: workload[3] }, name);
  if (area === "nodes" && name.startsWith("node ")) return linkTo({ kind: "Node", name: name.slice(5) }, name);
  const table = name === "watches" ? "watches" : TABLE_BY_AREA[area];
  return table ? make("a", { href: `#${table}` }, name) : name;
}

function drawChecks(checks, total) {
  const lines = checks.map(drawCheck);
  if (total > lines.length) lines.push(drawLine("not checked", `cluster.health() lists ${total - lines.length} more.`));
  return lines;
}

export function showHealth({ status, total, unhealthy, unchecked, checks }) {
  reportConnection("health", true);
  const passed = checks.filter((check) => check.status === "healthy");
  const others = checks.filter((check) => check.status !== "healthy");
  const findings = drawChecks(others, unhealthy + unchecked);
  const healthy = total - unhealthy - unchecked;
  const title = findings.slice(0, 5).map(({ textContent }) => textContent);
  showMark(status, others.length ? `${unhealthy || unchecked} ${status}` : status, title.join("\n"));
  update("#findings", others.length ? findings : [drawLine(status, "Every part was checked, and is healthy.")]);
  update("#evidence", drawChecks(passed, healthy));
  document.querySelector("#health details").hidden = !healthy;
  setText(document.querySelector("#health summary"), count(healthy, "healthy part"));
}

export function showSilence(reason) {
  reportConnection("health", false);
  const text =
    `The cluster does not respond: ${reason}. The program's log says whether a call blocks its event loop, or it ` +
    "has too many open files. If it has restarted, open its new link.";
  showMark("unhealthy", "not responding", text);
  update("#findings", [drawLine("unhealthy", text)]);
  document.querySelector("#health details").hidden = true;
}

/** This works without the API server, so it can say why that has stopped. */
export async function refreshHealth() {
  try {
    showHealth(await (await read("health", { signal: AbortSignal.timeout(TIMEOUT) })).json());
  } catch ({ message }) {
    showSilence(message);
  }
}

/** Keeps the mark up to date until the signal aborts. The Control plane tab gets the health with its report. */
export function followHealth(signal) {
  poll(signal, refreshHealth);
}
