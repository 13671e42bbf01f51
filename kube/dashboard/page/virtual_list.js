// A list of any length that draws only its visible part. Arrow keys move the selection, and Enter opens it.

const BEYOND = 2;
/** How many rows are drawn above and below the visible part. */

export class VirtualList {
  #element;
  #space = document.createElement("div");
  #slots = [];
  #items = [];
  #view;
  #active = 0;
  #firstScrollTop = 0;
  #opened;
  #chosen = null;
  /** The `uid` of the item that the user has moved to. The selection stays with it when the order changes. */

  constructor(element) {
    this.#element = element;
    this.#space.className = "space";
    element.replaceChildren(this.#space);
    element.addEventListener("scroll", () => this.draw(), { passive: true });
    element.addEventListener("keydown", (event) => this.press(event));
    new ResizeObserver(() => this.draw()).observe(element);
  }

  /**
   * Changes what is shown. A view has the `height` of an item in pixels and, if there are several in a row,
   * their minimum `width`; `create` builds an empty element, `update` fills it with an item, and `open` is
   * called for a chosen item. Without a view the list does nothing. `scrollTop` applies once it has items.
   */
  show(view, scrollTop = 0) {
    this.#firstScrollTop = scrollTop;
    this.#view = view;
    this.#slots = [];
    this.#items = [];
    this.#active = 0;
    this.#chosen = null;
    this.#opened = undefined;
    this.#space.replaceChildren();
    this.#element.scrollTop = 0;
  }

  set items(items) {
    this.#items = items;
    if (this.#chosen) this.#active = Math.max(0, items.findIndex(({ uid }) => uid === this.#chosen));
    this.draw();
    if (!items.length || !this.#firstScrollTop) return;
    this.#element.scrollTop = this.#firstScrollTop;
    this.#firstScrollTop = 0;
  }

  /** Highlights the item whose panel is open, and moves the selection to it once it is in the list. */
  set opened(uid) {
    if (uid === this.#opened) return;
    const index = this.#items.findIndex((item) => item.uid === uid);
    this.#opened = index < 0 ? undefined : uid;
    if (index >= 0) {
      this.#choose(index);
      this.#reveal();
    }
    this.draw();
  }

  get hasItems() {
    return this.#items.length > 0;
  }

  get #perRow() {
    return this.#view.width ? Math.max(1, Math.floor(this.#element.clientWidth / this.#view.width)) : 1;
  }

  draw() {
    if (!this.#view) return;
    const { height, update, measure } = this.#view;
    const { scrollTop, clientHeight } = this.#element;
    const perRow = this.#perRow;
    const first = Math.max(0, Math.floor(scrollTop / height) - BEYOND) * perRow;
    const end = Math.min(
      this.#items.length,
      (Math.ceil((scrollTop + clientHeight) / height) + BEYOND) * perRow,
    );
    this.#space.style.height = `${Math.ceil(this.#items.length / perRow) * height}px`;
    this.#space.style.setProperty("--per-row", perRow);
    while (this.#slots.length < end - first) this.#addSlot();
    const slotOf = (index) => this.#slots[index % this.#slots.length];
    let measured;
    if (measure && end > first) {
      slotOf(first).hidden = false;
      measured = measure(slotOf(first));
    }
    for (let index = first; index < first + this.#slots.length; index++) {
      const slot = slotOf(index); // while the list scrolls, an item keeps its element
      slot.hidden = index >= end;
      if (slot.hidden) continue;
      slot.index = index;
      const [row, column] = [Math.floor(index / perRow), index % perRow];
      slot.style.transform = `translate(${100 * column}%, ${height * row}px)`;
      slot.ariaSetSize = this.#items.length;
      slot.ariaPosInSet = index + 1;
      slot.ariaCurrent = this.#items[index].uid === this.#opened;
      slot.ariaSelected = index === this.#active;
      if (index === this.#active) this.#element.setAttribute("aria-activedescendant", slot.id);
      update(slot, this.#items[index], measured);
    }
  }

  #addSlot() {
    const slot = this.#view.create();
    slot.id = `item-${this.#slots.length}`;
    slot.setAttribute("role", "option");
    slot.addEventListener("click", ({ target }) => {
      if (target.closest("a")) return; // a link leads to another object than its row
      this.#choose(slot.index);
      this.draw();
      this.#view.open(this.#items[slot.index]);
    });
    this.#slots.push(slot);
    this.#space.append(slot);
  }

  #choose(index) {
    this.#active = Math.max(0, Math.min(this.#items.length - 1, index));
    this.#chosen = this.#items[this.#active]?.uid;
  }

  /** Handles the list's keys, and ignores others, such as browser shortcuts with Alt or Ctrl. */
  press(event) {
    if (!this.#view || event.altKey || event.ctrlKey || event.metaKey) return;
    const perRow = this.#perRow;
    const page = perRow * Math.max(1, Math.floor(this.#element.clientHeight / this.#view.height) - 1);
    const steps = {
      ArrowDown: perRow,
      ArrowUp: -perRow,
      ArrowRight: perRow > 1 ? 1 : 0,
      ArrowLeft: perRow > 1 ? -1 : 0,
      PageDown: page,
      PageUp: -page,
      Home: -Infinity,
      End: Infinity,
    };
    if (event.key === "Enter" && this.#items.length) this.#view.open(this.#items[this.#active]);
    else if (!steps[event.key]) return;
    else this.#choose(this.#active + steps[event.key]);
    event.preventDefault();
    this.#reveal();
    this.draw();
  }

  #reveal() {
    const { height } = this.#view;
    const top = Math.floor(this.#active / this.#perRow) * height;
    const { scrollTop, clientHeight } = this.#element;
    if (top < scrollTop) this.#element.scrollTop = top;
    else if (top + height > scrollTop + clientHeight) this.#element.scrollTop = top + height - clientHeight;
  }
}
