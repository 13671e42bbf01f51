// The log of a pod's container, kept up to date while its panel is open.

import { isOutage, poll, readLastKnown } from "./api.js";
import { isKnown, make, makeNote, number, stripTerminalCodes } from "./dom.js";

const TAIL_LINES = 1000;
const PAUSE = 1000;

const hasFailed = ({ state, restartCount, ready }) => !ready && (state.terminated?.exitCode ?? restartCount) > 0;

/** Returns a section that updates until the signal aborts. If the pod or the cluster is gone, its last lines stay. */
export function logSection({ namespace, name, uid }, signal) {
  const path = `api/v1/namespaces/${namespace}/pods/${name}`;
  const choice = make("select", { ariaLabel: "Container" });
  const output = make("pre", { role: "log", tabIndex: 0 });
  const header = make("header", {}, make("h3", {}, "Log"), choice);
  const note = makeNote(`These are the last ${number(TAIL_LINES)} lines. kubectl logs prints all.`);
  const section = make("section", { className: "log", ariaLabel: "Log", hidden: true }, header, output, note);
  let chosen;

  async function refresh() {
    const { metadata, spec, status } = await readLastKnown(path, { signal });
    if (metadata.uid !== uid || !spec.nodeName) return;
    const statuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
    showContainers(choice, spec, statuses);
    const shown = (choice.value = chosen ?? (statuses.find(hasFailed) ?? spec.containers[0]).name);
    const [container, previous] = shown.split(" ");
    // One more line than is shown tells whether the log is longer.
    const query = new URLSearchParams({ container, tailLines: TAIL_LINES + 1, previous: Boolean(previous) });
    let text;
    try {
      text = (await readLastKnown(`${path}/log?${query}`, { as: "text", signal })) || "The log is empty.";
    } catch (error) {
      const isEnding = metadata.deletionTimestamp || error.status === 404;
      if (isOutage(error) || isEnding) return;
      text = error.message;
    }
    section.hidden = false;
    if (shown !== choice.value) return;
    const lines = stripTerminalCodes(text).split(/(?<=\n)/);
    note.hidden = lines.length <= TAIL_LINES;
    print(output, lines.slice(-TAIL_LINES).join(""));
  }

  choice.addEventListener("change", () => {
    chosen = choice.value;
    output.textContent = "…";
  });
  poll(signal, refresh, PAUSE);
  return section;
}

function showContainers(choice, { containers, initContainers = [] }, statuses) {
  const options = [...containers, ...initContainers].flatMap(({ name }) => {
    const hasRestarted = statuses.find((each) => each.name === name)?.restartCount;
    return hasRestarted ? [[name, name], [`${name} previous`, `${name}, previous run`]] : [[name, name]];
  });
  if (isKnown(choice, options)) return;
  choice.replaceChildren(...options.map(([value, text]) => make("option", { value }, text)));
}

/** New lines are appended. Old ones are dropped only while the user neither reads further up nor selects any. */
function print(output, text) {
  const old = output.textContent;
  const isAtEnd = output.scrollTop + output.clientHeight >= output.scrollHeight - 4;
  const { isCollapsed, anchorNode } = getSelection();
  const isSelecting = !isCollapsed && output.contains(anchorNode);
  if (text === old) return;
  if (text.startsWith(old)) output.append(text.slice(old.length));
  else if (isAtEnd && !isSelecting) output.textContent = text;
  if (isAtEnd && !isSelecting) output.scrollTop = output.scrollHeight;
}
