// The cluster's time. The browser's clock may differ from it, because a test can advance the cluster's.

const [MINUTE, HOUR, DAY, YEAR] = [60, 3600, 86_400, 365 * 86_400];
const SUFFIXES = { 1: "s", [MINUTE]: "m", [HOUR]: "h", [DAY]: "d", [YEAR]: "y" };
/** kubectl's formats. Each row has an upper bound in seconds, a unit, and perhaps a unit for the rest. */
const FORMATS = [
  [2 * MINUTE, 1],
  [10 * MINUTE, MINUTE, 1],
  [3 * HOUR, MINUTE],
  [8 * HOUR, HOUR, MINUTE],
  [2 * DAY, HOUR],
  [8 * DAY, DAY, HOUR],
  [2 * YEAR, DAY],
  [8 * YEAR, YEAR, DAY],
  [Infinity, YEAR],
];

let offset = 0;
let frozenAt = null;

/** Timestamps are in milliseconds. */
export function setClock(timestamp) {
  offset = timestamp - performance.now();
}

export const now = () => offset + performance.now();

/** Stops all ages at a timestamp, or lets them count again after null. */
export function freezeAges(moment) {
  frozenAt = moment;
}

/** The time since a timestamp as kubectl prints it, such as 5m30s. */
export function age(moment) {
  const seconds = Math.max(0, Math.floor(((frozenAt ?? now()) - moment) / 1000));
  const [, unit, smaller] = FORMATS.find(([bound]) => seconds < bound);
  const rest = smaller && Math.floor((seconds % unit) / smaller);
  return `${Math.floor(seconds / unit)}${SUFFIXES[unit]}${rest ? rest + SUFFIXES[smaller] : ""}`;
}
