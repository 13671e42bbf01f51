// The list of Services, with their local addresses and their pods.

import { poll, readLastKnown } from "./api.js";
import { podsByUid } from "./cluster.js";
import { byName, isKnown, make, makeNote, sortable } from "./dom.js";
import { finding } from "./explanation.js";
import { pollTable, textRows } from "./resources.js";

const TITLES = ["Name", "Namespace", "Ports", "Local address", "Ready", "Pods"];
const NO_ADDRESS = "It has no local address. Open one with cluster.address, publish or kubectl port-forward.";
const WIDTHS = [[150, 2], [80, 1], [50, 1], [130, 2], [44, 0], [160, 6]];

const readServices = (filter, signal) => readLastKnown(`services?${new URLSearchParams(filter)}`, { signal });

/** Calls `show` repeatedly with a view of the Services, until the signal aborts. */
export function followServices(namespace, show, signal) {
  pollTable(signal, show, async () => {
    const { services, note } = await readServices({ namespace }, signal);
    return {
      ...textRows(TITLES),
      id: "services",
      title: "Services",
      items: new Map(services.map((each) => [each.uid, toItem(each)])),
      note,
      columns: TITLES.map((title, index) => [title, index ? null : byName]),
      widths: WIDTHS,
    };
  });
}

function toItem({ uid, name, namespace, labels, ports, addresses, pods, findings }) {
  const members = podsByUid(pods);
  const ready = members.filter(({ health }) => health === "running").length;
  let health = "completed";
  if (members.length) health = "running";
  if (findings.length || ready < members.length) health = "unready";
  const texts = [
    name,
    namespace,
    ports.join(", "),
    addresses.map(([, address]) => address).join(", "),
    members.length ? `${ready}/${members.length}` : "",
    findings[0]?.text ?? members.map((pod) => pod.name).join(", "),
  ];
  const key = sortable(`${name} ${namespace}`);
  const text = texts.join(" ").toLowerCase();
  return { kind: "Service", group: "", uid, name, namespace, labels, health, texts, key, text };
}

/** Returns the panel's section with a Service's problems and addresses. */
export function serviceSection({ name, namespace }, signal) {
  const section = make("section", { className: "addresses", ariaLabel: "Local addresses" });
  poll(signal, async () => {
    const [service] = (await readServices({ namespace, name }, signal)).services;
    section.hidden = !service;
    if (!service || isKnown(section, [JSON.stringify(service)])) return;
    const terms = service.addresses.flatMap(([port, at]) => [make("dt", {}, `Port ${port}`), make("dd", {}, at)]);
    section.replaceChildren(
      ...service.findings.map(finding),
      terms.length ? make("dl", {}, terms) : makeNote(NO_ADDRESS),
    );
  });
  return section;
}
