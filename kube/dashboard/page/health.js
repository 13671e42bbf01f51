// The cluster's health: the mark in the page's header, and the list in the Control plane tab.

import { poll, read } from "./api.js";
import { reportConnection } from "./connection.js";
import { count, make, setText, stripTerminalCodes, update } from "./dom.js";
import { linkTo } from "./place.js";

const TIMEOUT = 10_000;
const LINES_IN_TOOLTIP = 5;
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
  // A detail may quote a log, whose control characters the server has escaped.
  const detail = stripTerminalCodes(check.detail.replaceAll("\\x1b", "\x1b").replaceAll("\\x07", "\x07"));
  return drawLine(check.status, verdict, " ", make("b", {}, linkToCause(check)), `: ${detail}`);
}

/**
 * A cause leads to its object, or to the table that has its part. The host and the log have neither. An object's kind
 * has its group if another kind has the same name. A name that the server has shortened leads nowhere.
 */
function linkToCause({ area, name }) {
  const object = /^(?<kind>[^\s.]+)(?:\.(?<group>\S+))? (?:(?<namespace>\S+)\/)?(?<name>[^…]+)$/.exec(name)?.groups;
  if (area === "workloads" && object) return linkTo({ ...object, namespace: object.namespace ?? "default" }, name);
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
  const title = findings.slice(0, LINES_IN_TOOLTIP).map(({ textContent }) => textContent);
  if (findings.length > title.length) title.push("Click for more.");
  showMark(status, others.length ? `${unhealthy || unchecked} ${status}` : status, title.join("\n"));
  update("#findings", others.length ? findings : [drawLine(status, "Every part was checked, and is healthy.")]);
  update("#evidence", drawChecks(passed, healthy));
  document.querySelector("#health details").hidden = !healthy;
  setText(document.querySelector("#health summary"), count(healthy, "healthy part"));
}

export function showSilence() {
  reportConnection("health", false);
  const text =
    "The cluster does not respond. If it has stopped, start it again and open its new link. If it runs, its log says " +
    "whether a call blocks its event loop, or it has too many open files.";
  showMark("unhealthy", "not responding", text);
  update("#findings", [drawLine("unhealthy", text)]);
  document.querySelector("#health details").hidden = true;
}

/** This works without the API server, so it can say why that has stopped. */
export async function refreshHealth() {
  try {
    showHealth(await (await read("health", { signal: AbortSignal.timeout(TIMEOUT) })).json());
  } catch {
    showSilence();
  }
}

/** Keeps the mark up to date until the signal aborts. The Control plane tab gets the health with its report. */
export function followHealth(signal) {
  poll(signal, refreshHealth);
}
