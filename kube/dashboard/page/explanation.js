// Renders the response of `/why`: what is wrong with a pod, and why it is on its node.

import { make, makeNote, stripTerminalCodes } from "./dom.js";

/** Returns the findings and the scheduling decision, which go in different parts of the panel. */
export function explanation({ pod, deleted, decision }) {
  const findings = [...deleted, ...(pod?.findings ?? [])];
  return [[...findings.map(finding), ...(pod?.notes ?? []).map(makeNote)], decision ? about(decision) : []];
}

const SCORES =
  "A plugin's raw score is scaled to between 0 and 100, and multiplied by its weight. " +
  "Only the weighted scores add up to the total.";

export function finding({ reason, text, advice, lines }) {
  return make(
    "article",
    { className: "finding" },
    make("h3", {}, reason),
    make("p", {}, stripTerminalCodes(text)),
    lines.length ? make("pre", {}, stripTerminalCodes(lines.join("\n"))) : null,
    advice ? make("p", { className: "advice" }, advice) : null,
  );
}

function about(decision) {
  return [
    make("h3", {}, decision.title),
    decision.nodes.length ? scores(decision) : null,
    decision.reasons.length ? make("ul", {}, decision.reasons.map(reason)) : null,
    decision.moreReasons ? makeNote(`There are ${decision.moreReasons} more reasons.`) : null,
    ...decision.shortages.map((text) => make("p", {}, text)),
    decision.state ? makeNote(`${SCORES} ${decision.state}`) : null,
    ...decision.notes.map(makeNote),
  ].filter(Boolean);
}

function scores({ nodes, totals, plugins }) {
  const heading = (text, properties) => make("th", { scope: "col", ...properties }, text);
  const faint = { className: "raw" };
  const row = (name, weight, weighted, raw = []) =>
    make(
      "tr",
      {},
      heading(name.split(/(?=[A-Z])/).flatMap((word) => [word, make("wbr")]), { scope: "row" }),
      make("td", faint, weight),
      weighted.flatMap((score, index) => [make("td", faint, raw[index]), make("td", {}, score)]),
    );
  const names = nodes.map((name) => heading(name, { colSpan: 2, scope: "colgroup" }));
  const kinds = nodes.flatMap(() => [heading("raw", faint), heading("weighted")]);
  const table = make(
    "table",
    {},
    make(
      "thead",
      {},
      make("tr", {}, make("td", { colSpan: 2 }), names),
      make("tr", {}, make("td"), heading("weight", faint), kinds),
    ),
    make("tbody", {}, plugins.map((each) => row(each.plugin, each.weight, each.scores, each.raw))),
    make("tfoot", {}, row("Total", null, totals)),
  );
  return make("div", { className: "scores" }, table);
}

function reason({ text, plugin, count, examples }) {
  const names = examples.join(", ") + (count > examples.length ? ", …" : "");
  const details = [plugin, names].filter(Boolean).join(": ");
  return make("li", {}, make("b", {}, count.toLocaleString("en")), ` ${text} `, make("small", {}, details));
}
