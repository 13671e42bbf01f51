// The last five minutes of the control plane's rates and delays. Only the page keeps this history.

import { make, number } from "./dom.js";

const SECONDS = 300;
const HEIGHT = 40;
/** After a longer pause, as while another tab was shown, the line has a gap. */
const LONGEST_STEP = 15;

const sum = (values) => values.reduce((total, value) => total + value, 0);
const SERIES = [
  ["Requests", "/s", (report) => report.requestsPerSecond],
  ["Writes", "/s", (report) => report.writesPerSecond],
  ["Watch events", "/s", ({ watches }) => sum(Object.values(watches.eventsPerSecond))],
  ["Waiting work", "", ({ actors, kubelets }) => actors.depth + kubelets.depth + sum(actors.items.map((it) => it.queued))],
  ["Event loop delay", " ms", (report) => 1000 * report.loopDelaySeconds],
  ["Store delay", " ms", (report) => 1000 * report.storeDelaySeconds],
];

let samples = [];

function makeShape(tag, attributes, ...children) {
  const shape = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) shape.setAttribute(name, value);
  shape.append(...children);
  return shape;
}

function drawChart([title, unit], series) {
  const last = samples.at(-1);
  const peak = Math.max(...samples.map(({ values }) => values[series]));
  const steps = samples.map(({ time, values }, index) => {
    const command = index && time - samples[index - 1].time <= LONGEST_STEP ? "L" : "M";
    const y = HEIGHT * (1 - values[series] / Math.max(1, peak));
    return `${command}${(SECONDS - last.time + time).toFixed(1)} ${y.toFixed(1)}`;
  });
  const frame = { viewBox: `0 0 ${SECONDS} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": true };
  return make(
    "figure",
    {},
    make("figcaption", {}, title, make("b", {}, `${number(last.values[series])}${unit}`)),
    makeShape("svg", frame, makeShape("path", { d: steps.join("") })),
    make("small", {}, `peak in 5 min: ${number(peak)}${unit}`),
  );
}

/** Adds the report to the history, and returns a chart for each series. */
export function drawCharts(report) {
  const now = performance.now() / 1000;
  samples = samples.filter(({ time }) => now - time <= SECONDS);
  samples.push({ time: now, values: SERIES.map(([, , measure]) => measure(report)) });
  return SERIES.map(drawChart);
}
