// Read-only access to the cluster's API.

export const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io";
const STORED = "token";

/**
 * Moves the token from the URL to this tab's session storage. Returns whether the tab has a token.
 */
export function takeToken() {
  const found = /^#token=([\w=-]+)$/.exec(location.hash);
  if (found) {
    sessionStorage.setItem(STORED, found[1]);
    history.replaceState(null, "", location.pathname);
  }
  return sessionStorage.getItem(STORED) !== null;
}

export class Refused extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** Returns the response to a GET. Throws Refused with the server's message. */
export async function read(path, { accept = "application/json", signal } = {}) {
  const headers = { Accept: accept, Authorization: `Bearer ${sessionStorage.getItem(STORED)}` };
  const answer = await fetch(path, { headers, signal });
  if (answer.ok) return answer;
  const text = await answer.text();
  let message = text;
  try {
    message = JSON.parse(text).message;
  } catch {
    // the body is plain text
  }
  throw new Refused(answer.status, message);
}

/** Yields the lines of a stream, in batches as they arrive. */
export async function* lines(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read();
    if (done) break;
    const parts = (rest + value).split("\n");
    rest = parts.pop();
    if (parts.length) yield parts;
  }
  if (rest) yield [rest];
}

const SHORTEST_PAUSE = 1500;
const LONGEST_PAUSE = 10_000;

/**
 * Calls `step` repeatedly while the page is visible, until the signal aborts. A browser opens only six
 * connections per server, so the page can't watch everything. A slow step lengthens the pause, unless it is fixed.
 */
export async function poll(signal, step, fixedPause) {
  while (!signal.aborted) {
    const began = performance.now();
    // The page header shows when the cluster is unreachable, and the next step retries.
    if (!document.hidden) await step().catch(() => {});
    const pause = Math.max(SHORTEST_PAUSE, Math.min(LONGEST_PAUSE, 5 * (performance.now() - began)));
    await new Promise((resolve) => setTimeout(resolve, fixedPause ?? pause));
  }
}
