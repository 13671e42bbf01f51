// A node's load: the sum of its pods' requests, computed as in the scheduler.

const FACTORS = { n: 1e-9, u: 1e-6, m: 1e-3, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18 };

function amount(quantity) {
  const [, number, unit, binary] = /^(.*?)(?:([numkKMGTPE])(i?))?$/.exec(quantity);
  return number * (binary ? 1024 ** ("KMGTPE".indexOf(unit) + 1) : (FACTORS[unit] ?? 1));
}

/** Converts each resource's quantity, such as 500m or 2Gi, to a number. */
export function amounts(quantities = {}) {
  return Object.fromEntries(Object.entries(quantities).map(([name, each]) => [name, amount(each)]));
}

function add(total, more, combine = (one, other) => one + other) {
  for (const name in more) total[name] = combine(total[name] ?? 0, more[name]);
  return total;
}

/** An init container runs concurrently with earlier sidecars, and regular containers with all sidecars. */
export function requests({ containers, initContainers = [], resources, overhead }) {
  const [running, peak] = [{ pods: 1 }, {}];
  for (const each of initContainers) {
    const own = amounts(each.resources?.requests);
    add(peak, add(each.restartPolicy === "Always" ? running : { ...running }, own), Math.max);
  }
  for (const each of containers) add(running, amounts(each.resources?.requests));
  return add({ ...add(running, peak, Math.max), ...amounts(resources?.requests) }, amounts(overhead));
}

/** The node's scarcest resource, and the share of it that the pods request. */
export function load({ allocatable }, pods) {
  const total = {};
  for (const pod of pods) add(total, pod.requests);
  let scarcest = { resource: "cpu", share: 0 };
  for (const resource in total) {
    const share = allocatable[resource] ? total[resource] / allocatable[resource] : 0;
    if (share > scarcest.share) scarcest = { resource, share };
  }
  return scarcest;
}
