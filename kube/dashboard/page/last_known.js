// What the page shows while the cluster is unreachable. The tab's session storage keeps it across a reload.

const MOST_RESPONSES = 60;

/** The watched lists, the control plane's report, and the time at which they were last current. */
export const lastState = restore("state");
const responses = restore("responses");

function restore(name) {
  const keys = Object.keys(sessionStorage).filter((key) => key.startsWith(`${name} `));
  return new Map(keys.map((key) => [key.slice(name.length + 1), JSON.parse(sessionStorage.getItem(key))]));
}

function save(name, values) {
  for (const [key, value] of values) {
    try {
      sessionStorage.setItem(`${name} ${key}`, JSON.stringify(value instanceof Map ? [...value] : value));
    } catch {
      // It exceeds the browser's quota. After a reload, the page says that it has no copy.
    }
  }
}

export const forgetResponse = (path) => responses.delete(path);

export function rememberResponse(path, body) {
  forgetResponse(path); // the oldest comes first
  responses.set(path, body);
  if (responses.size > MOST_RESPONSES) responses.delete(responses.keys().next().value);
}

export const recallResponse = (path) => responses.get(path);

/** Prepares for a reload after the cluster's process has ended, when no server has the page's files either. */
export function prepareForReload() {
  addEventListener("pagehide", () => {
    sessionStorage.clear();
    save("state", lastState);
    save("responses", responses);
  });
  const policy = globalThis.trustedTypes?.createPolicy("worker", { createScriptURL: () => "offline.js" });
  // A private window may refuse service workers.
  navigator.serviceWorker?.register(policy?.createScriptURL("") ?? "offline.js").catch(() => {});
}
