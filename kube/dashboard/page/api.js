// Read-only access to the cluster's API.

import { setClock } from "./clock.js";
import { getOutageSignal, isConnected, reportDenial } from "./connection.js";
import { forgetResponse, recallResponse, rememberResponse } from "./last_known.js";

export const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io";
const STORED = "token";
const TOKEN_IN_LINK = /^#token=([\w=-]+)$/;

let token;

/**
 * Takes the token out of the address, or else from another tab. Returns whether there is one. Local storage belongs
 * to this host and port alone, whereas a cookie would reach all ports.
 */
export function takeToken() {
  const found = TOKEN_IN_LINK.exec(location.hash);
  if (found) history.replaceState(null, "", location.pathname + location.search);
  token = found?.[1] ?? localStorage.getItem(STORED);
  // A link that differs only in its fragment does not load the page again.
  addEventListener("hashchange", () => TOKEN_IN_LINK.test(location.hash) && location.reload());
  addEventListener("storage", ({ key }) => key === STORED && location.reload());
  return token !== null;
}

export class Refused extends Error {
  constructor(status, message, reason) {
    super(message);
    this.status = status;
    this.reason = reason;
  }
}

/** Whether a request failed because the cluster or its store is unreachable. That says nothing about its objects. */
export const isOutage = (error) =>
  !(error instanceof Refused) || [503, 504].includes(error.status) || error.reason === "ServerTimeout";

/** Returns the response to a GET. Throws Refused with the server's message. */
export async function read(path, { accept = "application/json", signal } = {}) {
  const headers = { Accept: accept, Authorization: `Bearer ${token}` };
  const answer = await fetch(path, { headers, signal });
  if (answer.headers.has("Cluster-Time")) setClock(1000 * answer.headers.get("Cluster-Time"));
  // Only now, so that a wrong link does not lock out the other tabs.
  if (answer.status !== 401) localStorage.setItem(STORED, token);
  if (answer.ok) return answer;
  const text = await answer.text();
  if (answer.status === 401) reportDenial(text);
  let status = { message: text };
  try {
    status = JSON.parse(text);
  } catch {
    // the body is plain text
  }
  throw new Refused(answer.status, status.message, status.reason);
}

/** Returns the body of a GET, as JSON unless `as` is "text". While the banner shows an outage, the last one will do. */
export async function readLastKnown(path, { as = "json", accept, signal }) {
  try {
    // Without a quorum, a request would wait long for its error.
    const response = await read(path, { accept, signal: AbortSignal.any([signal, getOutageSignal()]) });
    const body = await response[as]();
    rememberResponse(path, body);
    return body;
  } catch (error) {
    if (!isOutage(error)) forgetResponse(path);
    const body = recallResponse(path);
    if (body === undefined || isConnected() || signal.aborted) throw error;
    return body;
  }
}

/**
 * Passes each event of a watch to `onEvent`, until the server ends it. Rejects if it fails, or if `onEvent` throws.
 * It uses a WebSocket, because all tabs together get only six HTTP connections to a server.
 */
export function watchEvents(path, onOpen, onEvent) {
  return new Promise((resolve, reject) => {
    const address = new URL(path, location).href.replace(/^http/, "ws");
    const socket = new WebSocket(address, `bearer.${token}`);
    socket.onopen = onOpen;
    socket.onclose = ({ wasClean }) => (wasClean ? resolve() : reject(new Error("the connection is broken")));
    socket.onmessage = ({ data }) => {
      try {
        onEvent(JSON.parse(data));
      } catch (error) {
        reject(error);
        socket.close();
      }
    };
  });
}

const SHORTEST_PAUSE = 1500;
const LONGEST_PAUSE = 10_000;

/**
 * Calls `step` repeatedly while the page is visible, until the signal aborts. A slow step lengthens the pause,
 * unless it is fixed.
 */
export async function poll(signal, step, fixedPause) {
  while (!signal.aborted) {
    const began = performance.now();
    // The page header shows when the cluster is unreachable, and the next step retries.
    if (!document.hidden) await step().catch(() => {});
    const pause = Math.max(SHORTEST_PAUSE, Math.min(LONGEST_PAUSE, 5 * (performance.now() - began)));
    await sleep(fixedPause ?? pause);
  }
}

/** Ends early when the user returns to the tab, whose timers the browser has slowed down. */
function sleep(milliseconds) {
  return new Promise((resolve) => {
    function wake() {
      document.removeEventListener("visibilitychange", wake);
      resolve();
    }
    document.addEventListener("visibilitychange", wake);
    setTimeout(wake, milliseconds);
  });
}
