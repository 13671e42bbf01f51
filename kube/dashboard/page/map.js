// All nodes on one screen: a card for each zone, and in it a square for each node, coloured by its load.

import { podsOf } from "./cluster.js";
import { count, make, setText } from "./dom.js";
import { load } from "./load.js";

// Sizes in pixels. The first three must match the card in style.css.
const GAP = 12;
const PADDING = 13;
const HEADING = 58;
const NARROWEST = 190;
const SMALLEST = 5;
const LARGEST = 132;
const WITH_NAMES = 76;

const percent = (share) => `${Math.round(100 * share)} %`;
const isUnwell = ({ health }) => health === "failing" || health === "unready";

export class NodeMap {
  #element;
  #open;
  #nodes = [];
  #cards = new Map();

  /** `open` is called with the node that the user has chosen. */
  constructor(element, open) {
    this.#element = element;
    this.#open = open;
    new ResizeObserver(() => this.#draw()).observe(element);
  }

  set items(nodes) {
    this.#nodes = nodes;
    this.#draw();
  }

  /** Highlights the node whose panel is open. */
  set opened(uid) {
    for (const square of this.#element.querySelectorAll("button")) square.ariaCurrent = square.node.uid === uid;
  }

  #draw() {
    const element = this.#element;
    if (element.hidden) return;
    const zones = Map.groupBy(this.#nodes, ({ zone }) => zone);
    const names = [...zones.keys()].sort();
    const most = Math.max(0, ...[...zones.values()].map(({ length }) => length));
    const { columns, size } = layout(names.length, most, element.clientWidth, element.clientHeight);
    element.style.setProperty("--columns", columns);
    element.style.setProperty("--size", `${size}px`);
    element.classList.toggle("named", size >= WITH_NAMES);
    if (names.join() !== [...this.#cards.keys()].join() || names.length !== this.#cards.size) {
      this.#cards = new Map(names.map((name) => [name, card(name)]));
      element.replaceChildren(...this.#cards.values());
    }
    for (const [name, nodes] of zones) this.#fill(this.#cards.get(name), nodes);
  }

  #fill(zone, nodes) {
    const [heading, facts, squares] = zone.children;
    while (squares.children.length > nodes.length) squares.lastChild.remove();
    for (let index = squares.children.length; index < nodes.length; index++) {
      const square = make("button", {}, make("b"), make("span"));
      square.addEventListener("click", () => this.#open(square.node));
      squares.append(square);
    }
    let [shares, all, unwell] = [0, 0, 0];
    [...squares.children].forEach((square, index) => {
      const node = (square.node = nodes[index]);
      const pods = [...podsOf(node.name)].filter(({ requests }) => requests);
      const { resource, share } = load(node, pods);
      const bad = node.health === "failing" ? pods.length : pods.filter(isUnwell).length;
      [shares, all, unwell] = [shares + share, all + pods.length, unwell + bad];
      const requested = `${percent(share)} of ${resource}`;
      const title = `${node.name}: ${node.status}, ${requested} requested, ${podsText(pods.length, bad)}`;
      if (square.title === title) return;
      square.title = title;
      square.dataset.health = node.health;
      square.style.setProperty("--load", Math.min(1, share));
      square.classList.toggle("full", share > 0.55);
      square.classList.toggle("unwell", bad > 0);
      setText(square.firstChild, node.name);
      setText(square.lastChild, node.health === "failing" ? node.status : requested);
    });
    const down = nodes.filter(({ health }) => health === "failing").length;
    const state = down ? `${down.toLocaleString("en")} not ready` : `${percent(shares / nodes.length)} load`;
    zone.dataset.health = down ? "failing" : "running";
    setText(heading.lastChild, state);
    setText(facts, `${count(nodes.length, "node")} · ${podsText(all, unwell)}`);
  }
}

function podsText(all, unwell) {
  return count(all, "pod") + (unwell ? `, ${unwell.toLocaleString("en")} not ready` : "");
}

function card(zone) {
  const heading = make("h2", {}, make("span", {}, zone || "No zone"), make("small"));
  return make("section", { className: "zone" }, heading, make("p"), make("div"));
}

/** Finds the number of cards per row that gives the largest squares, if each card holds `most` nodes. */
function layout(zones, most, width, height) {
  let best = { columns: 1, size: 0 };
  for (let columns = Math.min(zones, Math.max(1, Math.floor(width / NARROWEST))); columns > 0; columns--) {
    const across = (width - GAP) / columns - GAP - 2 * PADDING;
    const down = (height - GAP) / Math.ceil(zones / columns) - GAP - 2 * PADDING - HEADING;
    let size = LARGEST;
    while (size > SMALLEST && Math.floor(across / size) * Math.floor(down / size) < most) size--;
    if (size > best.size) best = { columns, size };
  }
  return best;
}
