// Whether the page shows the present. If it does not, a banner says why, and ages stop counting.

import { freezeAges, now } from "./clock.js";
import { setText } from "./dom.js";
import { lastState } from "./last_known.js";

const NEXT_STEP =
  "The tab Control plane shows the cause. If the cluster has stopped, start it again and open its new link.";
export const NEVER_LOADED = "The cluster does not respond, and the page has no earlier copy of this.";

const broken = new Set();
let hasReachedApi = false;
let denial = null;
let outage = new AbortController();

export const isConnected = () => !broken.size;
/** This signal is aborted while even the list of namespaces fails. A broken watch alone proves no outage of the API. */
export const getOutageSignal = () => outage.signal;

/** `source` names a list that the page follows, or the health check, which works without the API server too. */
export function reportConnection(source, works) {
  if (works) broken.delete(source);
  else broken.add(source);
  if (broken.has("namespaces")) outage.abort();
  else if (outage.signal.aborted) outage = new AbortController();
  hasReachedApi ||= works && source !== "health";
  if (hasReachedApi && isConnected()) lastState.set("time", now());
  show();
}

/** `advice` says where the link is. Only the server knows how its cluster was started. */
export function reportDenial(advice) {
  denial = advice;
  show();
}

function describeOutage(time) {
  const asOf = `as of ${new Date(time).toLocaleTimeString()} on its clock`;
  const state = time ? `This is its last known state, ${asOf}.` : "The page has no earlier state.";
  return `The cluster does not respond, and may have stopped. ${state} ${NEXT_STEP}`;
}

function show() {
  const banner = document.getElementById("connection");
  const time = lastState.get("time");
  document.body.classList.toggle("denied", denial !== null);
  document.body.classList.toggle("last-known", !isConnected());
  freezeAges(isConnected() ? null : time);
  banner.hidden = denial === null && isConnected();
  setText(banner, denial ?? describeOutage(time));
}
