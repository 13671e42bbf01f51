// Whether the page shows the present. If it does not, a banner says why, and ages stop counting.

import { freezeAges, setText } from "./dom.js";

const NO_ACCESS =
  "This page needs the cluster's current link. The command kube dashboard prints it, and a Python program has it " +
  "in cluster.dashboard_link.";

const broken = new Set();
let heardAt = Date.now();
let lostAt = null;
let isDenied = false;

/** `source` names one of the page's watches, or the health check. */
export function reportConnection(source, works) {
  if (works) broken.delete(source);
  else broken.add(source);
  lostAt = broken.size ? (lostAt ?? heardAt) : null;
  if (works) heardAt = Date.now();
  show();
}

export function reportDenial() {
  isDenied = true;
  show();
}

function show() {
  const banner = document.getElementById("connection");
  document.body.classList.toggle("denied", isDenied);
  document.body.classList.toggle("last-known", lostAt !== null);
  freezeAges(lostAt);
  banner.hidden = !isDenied && lostAt === null;
  const time = new Date(lostAt).toLocaleTimeString();
  const lost = `The cluster does not respond, and may have stopped. This is its last known state, as of ${time}.`;
  setText(banner, isDenied ? NO_ACCESS : lost);
}
