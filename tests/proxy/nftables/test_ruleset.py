"""Random Services and slices: what the rules do with a packet is compared with a plain description of it."""

from ipaddress import ip_address, ip_network
from random import Random

import pytest
from msgspec.structs import replace

from kube.cri.network.nftables import build_table_update_script, replace_table_script
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.nftables.ruleset import Ruleset
from kube.proxy.settings import ProxierSettings
from tests.proxy.nftables.kernel import Kernel, Outcome, Packet
from tests.proxy.objects import endpoint, endpoint_slice, service

NAME = "ip kube-proxy"
NODE_IP = "192.0.2.1"
SETTINGS = ProxierSettings("IPv4", "10.244.0.0/24", ("10.96.0.0/12",), (NODE_IP,))
CLUSTER_IPS = ("10.96.0.1", "10.96.0.2", "10.96.0.3")
EXTERNAL_IPS = ("203.0.113.1", "203.0.113.2")
LOAD_BALANCERS = ("198.51.100.1", "198.51.100.2")
RANGE = "192.0.2.0/29"
PODS = {f"10.244.{i % 2}.{i}": ("here", "there")[i % 2] for i in range(2, 8)}
"""The node of each address."""
SOURCES = (NODE_IP, "192.0.2.9", "192.0.2.3", *PODS)
PORTS = (("a", "TCP", 80), ("b", "UDP", 80), ("c", "TCP", 81))
STATES = (
    {"ready": False, "serving": True},
    {"ready": True},
    {"ready": False, "serving": False},
    {"ready": False, "serving": True, "terminating": True},
)


class World:
    def __init__(self, seed):
        self.random = Random(seed)
        self.services = {}
        self.slices = {}
        self.tracker = ChangeTracker("IPv4", "here", "z1")

    def some(self, choices):
        return self.random.sample(choices, self.random.randint(0, len(choices)))

    def change(self):
        """Create, update or delete an object or two."""
        for _ in range(self.random.randint(1, 2)):
            number = self.random.randrange(3)
            if self.random.random() < 0.5:
                self._set(self.services, f"s{number}", self._service(number), self.tracker.on_service_changed)
            else:
                name = self.random.choice("12")
                piece = self._slice(f"s{number}", name)
                self._set(self.slices, (f"s{number}", name), piece, self.tracker.endpoint_slice_changed)

    def _set(self, objects, key, new, changed):
        old = objects.pop(key, None)
        if self.random.random() < 0.2:
            new = None
        else:
            objects[key] = new
        if (old, new) != (None, None):
            changed(old, new)

    def _service(self, number):
        random = self.random
        ports = tuple((*port, random.choice((0, 30000 + 10 * number + i))) for i, port in enumerate(PORTS))
        return service(
            f"s{number}",
            CLUSTER_IPS[number],
            tuple(self.some(ports)) or ports,
            affinity=random.choice((0, 0, 10, 20)),
            ingress=tuple(self.some(LOAD_BALANCERS)),
            external_ips=tuple(self.some(EXTERNAL_IPS)),
            load_balancer_source_ranges=random.choice(((), (RANGE,))),
            internal_traffic_policy=random.choice((None, "Cluster", "Local")),
            external_traffic_policy=random.choice(("Cluster", "Local")),
        )

    def _slice(self, of, name):
        ips = [
            ip
            for ip in self.some(sorted(PODS))
            if int(ip[-1]) % 3 == int(name) % 3 or self.random.random() < 0.3
        ]
        endpoints = [endpoint(ip, PODS[ip], **self.random.choice(STATES)) for ip in ips]
        return endpoint_slice(
            *endpoints, of=of, name=name, ports=tuple((n, p, 8000 + i) for i, (n, p, _) in enumerate(PORTS))
        )

    # What should happen

    def expected(self, packet):
        for name, port, made in sorted(
            ((name, port.name, port.protocol), port, each)
            for name, each in self.services.items()
            for port in each.spec.ports
        ):
            if port.protocol.lower() != packet.protocol:
                continue
            spec = made.spec
            if packet.destination == NODE_IP and packet.port == port.node_port:
                return self._outside(name, spec, packet)
            if packet.port != port.port:
                continue
            if packet.destination == spec.cluster_ip:
                return self._inside(name, spec, packet)
            if packet.destination in (each.ip for each in made.status.load_balancer.ingress):
                if not spec.load_balancer_source_ranges or ip_address(packet.source) in ip_network(RANGE):
                    return self._outside(name, spec, packet)
                return {Outcome("drop")}
            if packet.destination in spec.external_ips:
                return self._outside(name, spec, packet)
        if packet.destination in {made.spec.cluster_ip for made in self.services.values()}:
            return {Outcome("reject")}
        return {Outcome("drop" if packet.destination.startswith("10.96.") else "pass")}

    def _inside(self, name, spec, packet):
        is_pod_here = ip_address(packet.source) in ip_network(SETTINGS.pod_cidr)
        return self._endpoints(name, packet, spec.internal_traffic_policy == "Local", not is_pod_here)

    def _outside(self, name, spec, packet):
        if spec.external_traffic_policy != "Local":
            return self._endpoints(name, packet, False, True)
        is_pod_here = ip_address(packet.source) in ip_network(SETTINGS.pod_cidr)
        is_node = packet.source == NODE_IP
        return self._endpoints(name, packet, not is_pod_here and not is_node, is_node)

    def _endpoints(self, name, packet, local, masquerade):
        """Ready endpoints, else those that still serve."""
        conditions = {}
        for (of, _), piece in self.slices.items():
            for each in piece.endpoints if of == name[0] else ():
                ip = each.addresses[0]
                if ip not in conditions or not each.conditions.terminating:
                    conditions[ip] = each.conditions
        port = 8000 + "abc".index(name[1])
        for place, answer in (("anywhere", "reject"), ("here", "drop")):
            at = [ip for ip in conditions if place == "anywhere" or PODS[ip] == "here"]
            usable = [ip for ip in at if conditions[ip].ready] or [
                ip for ip in at if conditions[ip].serving and conditions[ip].terminating
            ]
            if not usable:
                return {Outcome(answer)}
            if not local:
                break
        return {
            Outcome((ip, port), masquerade or (ip == packet.source and PODS[ip] == "here")) for ip in usable
        }


def packets(world):
    random = world.random
    for destination in (*CLUSTER_IPS, *EXTERNAL_IPS, *LOAD_BALANCERS, "10.96.9.9", "8.8.8.8"):
        for port in (80, 81, 82):
            yield Packet(random.choice(SOURCES), destination, random.choice(("tcp", "udp")), port)
    for port in (30000, 30001, 30002, 30010, 30011, 30012, 30020):
        yield Packet(random.choice(SOURCES), NODE_IP, random.choice(("tcp", "udp")), port)


@pytest.mark.parametrize("seed", range(12))
def test_the_rules_match_the_services_after_every_change(seed) -> None:
    world, kernel, ruleset = World(seed), Kernel({NODE_IP}), Ruleset(SETTINGS)
    kernel.run(replace_table_script(NAME, ruleset.table))
    for now in range(15):
        world.change()
        before = ruleset.table
        ruleset.update(world.tracker.pop_changes(), now * 0.6)
        kernel.run(build_table_update_script(NAME, before, ruleset.table))
        for packet in packets(world):
            assert kernel.outcomes(packet) == world.expected(packet), packet
    fresh = Ruleset(SETTINGS)
    fresh.update(world.tracker.all_virtual_servers(), 0.0)
    other = Kernel({NODE_IP})
    other.run(replace_table_script(NAME, fresh.table))
    assert other.sets == kernel.sets
    assert other.chains == {name: rules for name, rules in kernel.chains.items() if rules}


def test_node_ports_can_be_open_at_some_addresses_only():
    kernel, tracker = Kernel((NODE_IP, "192.0.2.2")), ChangeTracker("IPv4", "here")
    tracker.on_service_changed(None, service(ports=(("", "TCP", 80, 30080),)))
    tracker.endpoint_slice_changed(None, endpoint_slice(endpoint("10.244.0.2")))
    for ranges, verdict in (((), ("10.244.0.2", 8080)), ((f"{NODE_IP}/32",), "pass")):
        ruleset = Ruleset(replace(SETTINGS, node_port_cidrs=ranges))
        ruleset.update(tracker.pop_changes() or tracker.all_virtual_servers(), 0.0)
        kernel.run(replace_table_script(NAME, ruleset.table))
        found = {ip: kernel.outcomes(Packet("192.0.2.9", ip, "tcp", 30080)) for ip in kernel.own_ips}
        assert found == {
            NODE_IP: {Outcome(("10.244.0.2", 8080), True)},
            "192.0.2.2": {Outcome(verdict, verdict != "pass")},
        }


def build_ruleset(made, *endpoints, settings=SETTINGS):
    tracker, ruleset = ChangeTracker("IPv4", "here"), Ruleset(settings)
    tracker.on_service_changed(None, made)
    tracker.endpoint_slice_changed(None, endpoint_slice(*endpoints))
    ruleset.update(tracker.pop_changes(), 0.0)
    return ruleset


@pytest.mark.parametrize("spec", [{}, {"load_balancer_source_ranges": (RANGE,)}])
def test_an_internal_port_has_one_chain_which_is_deleted_a_second_after_it(spec):
    ruleset = build_ruleset(service(**spec), endpoint("10.244.0.2"))
    assert not ruleset.table.sets["service-nodeports"].elements
    for now in (0, 0.5, 1):
        assert [each for each in ruleset.table.chains if "web" in each] == ["service-default/web/tcp/"]
        ruleset.update(dict.fromkeys(ruleset.servers), now)
    assert ruleset.table == Ruleset(SETTINGS).table


def test_without_known_ranges_no_rule_drops_or_masquerades_and_a_balancer_is_not_trusted():
    made = service(ingress=LOAD_BALANCERS, load_balancer_source_ranges=(RANGE,))
    chains = build_ruleset(made, settings=ProxierSettings("IPv4")).table.chains
    assert not [each for each in chains["services"].rules if "drop" in each or "mark" in each]
    assert chains["firewall-default/web/tcp/"].rules[0] == f"ip saddr != {{ {RANGE} }} drop"


def test_a_balancer_without_source_ranges_has_no_firewall():
    assert "firewall-default/web/tcp/" not in build_ruleset(service(ingress=LOAD_BALANCERS)).table.chains
