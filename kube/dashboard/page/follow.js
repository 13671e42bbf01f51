// Lists and watches one resource. The server sends the objects as table rows, with kubectl's columns.

import { read, Refused, TABLE, watchEvents } from "./api.js";

const PAGE = 2500;
const GONE = 410;
const SHORTEST_PAUSE = 250;
const LONGEST_PAUSE = 10_000;

/** Returns each row's cells by the names of their columns, and its object. */
export function toRows(table, columns = table.columnDefinitions) {
  return (table.rows ?? []).map(({ cells, object }) => {
    const row = Object.fromEntries(columns.map(({ name }, index) => [name, cells[index]]));
    return { row, object, metadata: object.metadata };
  });
}

/**
 * Runs until the server rejects the token. `take` gets rows that are new or have changed, `remove` the uid of
 * an object, and `keepOnly` the uids of all objects after a list, and whether the list ended early, as it does after
 * `most` objects. With `includeObject`, a row has the whole object and not only its metadata.
 */
export async function follow(plural, options) {
  const { most = Infinity, includeObject = "Metadata", take, remove, keepOnly, connected } = options;
  let columns = [];
  let pause = SHORTEST_PAUSE;
  let version;

  function rows(table) {
    if (table.columnDefinitions?.length) columns = table.columnDefinitions;
    return toRows(table, columns);
  }

  async function list() {
    const uids = new Set();
    let more = "";
    do {
      const query = new URLSearchParams({ limit: PAGE, includeObject, ...(more && { continue: more }) });
      const table = await (await read(`api/v1/${plural}?${query}`, { accept: TABLE })).json();
      const found = rows(table);
      for (const { metadata } of found) uids.add(metadata.uid);
      take(found);
      ({ continue: more, resourceVersion: version } = table.metadata);
    } while (more && uids.size < most);
    keepOnly(uids, Boolean(more));
  }

  function watch() {
    const query = new URLSearchParams({ watch: true, allowWatchBookmarks: true, resourceVersion: version });
    query.set("includeObject", includeObject);
    return watchEvents(`api/v1/${plural}?${query}`, () => connected(true), apply);
  }

  function apply({ type, object }) {
    if (type === "ERROR") throw new Refused(object.code, object.message);
    for (const each of rows(object)) {
      version = each.metadata.resourceVersion;
      if (type === "DELETED") remove(each.metadata.uid);
      else if (type !== "BOOKMARK") take([each]);
    }
    pause = SHORTEST_PAUSE;
  }

  for (;;) {
    try {
      if (!version) await list();
      await watch();
    } catch (error) {
      if (error.status === 401) throw error;
      if (error.status === GONE) version = undefined;
      else connected(false);
      await new Promise((resolve) => setTimeout(resolve, pause));
      pause = Math.min(pause * 2, LONGEST_PAUSE);
    }
  }
}
