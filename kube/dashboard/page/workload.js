// The pods of a workload or a Service, and their logs merged by time.

import { isOutage, poll, readLastKnown } from "./api.js";
import { podsByUid } from "./cluster.js";
import { isKnown, make, makeNote, setText, stripTerminalCodes } from "./dom.js";

const MAX_CONTAINERS = 20;
const TAIL_LINES = 100;
const KINDS_BY_GROUP = new Map([
  ["", ["Service", "ReplicationController"]],
  ["apps", ["Deployment", "ReplicaSet", "StatefulSet", "DaemonSet"]],
  ["batch", ["Job", "CronJob"]],
]);

export const hasPods = ({ group, kind }) => KINDS_BY_GROUP.get(group)?.includes(kind);

/** Returns a section that updates until the signal aborts, and passes the pods to `onPods` each time. */
export function mergedLogs({ kind, namespace, name }, signal, onPods) {
  const output = make("pre", { role: "log", tabIndex: 0 });
  const note = makeNote();
  const query = new URLSearchParams({ kind, namespace, name });
  poll(signal, async () => {
    const members = podsByUid(await readLastKnown(`workload?${query}`, { signal }));
    onPods?.(members);
    const sources = members
      .sort((one, other) => other.time - one.time)
      .flatMap((pod) => pod.startedContainers.map((container) => [pod, container]));
    const logs = await Promise.all(sources.slice(0, MAX_CONTAINERS).map((each) => readLog(...each, signal)));
    const lines = logs.flat().sort((one, other) => (one.time > other.time) - (one.time < other.time));
    const which = sources.length > MAX_CONTAINERS ? `the ${MAX_CONTAINERS} newest containers` : "each container";
    setText(note, lines.length ? `The last ${TAIL_LINES} lines of ${which}.` : "No lines yet.");
    output.hidden = !lines.length;
    if (isKnown(output, lines.flatMap(Object.values))) return;
    const isAtEnd = output.scrollTop + output.clientHeight >= output.scrollHeight - 4;
    output.replaceChildren(...lines.flatMap(({ label, text }) => [make("i", {}, `${label} | `), `${text}\n`]));
    if (isAtEnd) output.scrollTop = output.scrollHeight;
  });
  return make("section", { className: "log", ariaLabel: "Logs" }, make("h3", {}, "Logs"), output, note);
}

async function readLog({ namespace, name, startedContainers }, container, signal) {
  const label = startedContainers.length > 1 ? `${name}/${container}` : name;
  const query = new URLSearchParams({ container, tailLines: TAIL_LINES, timestamps: true });
  try {
    const log = await readLastKnown(`api/v1/namespaces/${namespace}/pods/${name}/log?${query}`, { as: "text", signal });
    const lines = stripTerminalCodes(log).matchAll(/(\S+) ([^\n]*)/g);
    return [...lines].map(([, time, text]) => ({ label, time, text }));
  } catch (error) {
    if (isOutage(error)) throw error;
    return [{ label, time: "", text: `The log can't be read: ${error.message}` }];
  }
}
