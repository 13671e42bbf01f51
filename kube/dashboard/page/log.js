// The log of a pod's container, followed while its panel is open.

import { lines, read } from "./api.js";
import { make } from "./dom.js";

const FIRST = 200;
const MOST = 2000;

const hasFailed = ({ state, restartCount, ready }) => !ready && (state.terminated?.exitCode ?? restartCount) > 0;

/** Returns a function to call when the pod has changed: a restarted container has a new log. */
export function log(section, { namespace, name }, signal) {
  const path = `api/v1/namespaces/${namespace}/pods/${name}`;
  const choice = make("select", { ariaLabel: "Container" });
  const output = make("pre", { role: "log", tabIndex: 0 });
  section.replaceChildren(make("header", {}, make("h3", {}, "Log"), choice), output);
  let chosen;
  let ending = new AbortController();

  async function follow() {
    ending.abort();
    ending = new AbortController();
    const both = AbortSignal.any([signal, ending.signal]);
    let spec, status;
    try {
      ({ spec, status } = await (await read(path, { signal: both })).json());
    } catch {
      return; // the pod was deleted, so keep its last lines
    }
    section.hidden = !spec.nodeName;
    if (section.hidden) return;
    const statuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
    choice.replaceChildren();
    for (const { name: container } of [...spec.containers, ...(spec.initContainers ?? [])]) {
      choice.append(make("option", { value: container }, container));
      if (statuses.find((each) => each.name === container)?.restartCount)
        choice.append(make("option", { value: `${container} previous` }, `${container}, previous run`));
    }
    choice.value = chosen ?? (statuses.find(hasFailed) ?? spec.containers[0]).name;
    const [container, previous] = choice.value.split(" ");
    const query = new URLSearchParams({ container, tailLines: FIRST, [previous ?? "follow"]: true });
    print(output, `${path}/log?${query}`, both);
  }

  choice.addEventListener("change", () => {
    chosen = choice.value;
    follow();
  });
  follow();
  return follow;
}

async function print(output, path, signal) {
  let kept = [];
  const show = (text) => {
    const isAtEnd = output.scrollTop + output.clientHeight >= output.scrollHeight - 4;
    output.textContent = text;
    if (isAtEnd) output.scrollTop = output.scrollHeight;
  };
  show("");
  try {
    for await (const portion of lines(await read(path, { signal }))) {
      kept = [...kept, ...portion].slice(-MOST);
      show(kept.join("\n"));
    }
    if (!kept.length) show("The log is empty.");
  } catch (error) {
    if (!signal.aborted) show(error.message);
  }
}
