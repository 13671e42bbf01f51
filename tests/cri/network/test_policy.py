"""The rules for NetworkPolicies, and what changes of them do to the kernel's table."""

import random
import re

import pytest

from kube.cri.network.nftables import EMPTY, build_table_update_script
from kube.cri.network.policy import NetworkPolicyTableBuilder
from tests.cri.network.objects import namespace, pod, policy

FROM_CLIENT = {"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}


def rules(*objects, families=("ip",)):
    """The rules of the first object, a policy, whose sets are replaced by their elements."""
    table = NetworkPolicyTableBuilder("node-1", families)
    for each in objects:
        {"NetworkPolicy": table.set_policy, "Pod": table.set_pod, "Namespace": table.set_namespace}[
            each.kind
        ](each)
    made = table.build_table()
    name = f"{objects[0].metadata.namespace}/{objects[0].metadata.name}"
    return [
        re.sub(r"@(\S+)", lambda found: "{" + ", ".join(made.sets[found[1]].elements) + "}", rule)
        for direction in ("ingress", "egress")
        if f"{direction}/{name}" in made.chains
        for rule in made.chains[f"{direction}/{name}"].rules
    ]


PEERS = {
    "pods of the same namespace": (
        {"podSelector": {"matchLabels": {"app": "client"}}},
        "ip saddr {10.0.0.2} accept",
    ),
    "all pods of other namespaces": (
        {"namespaceSelector": {"matchLabels": {"team": "a"}}},
        "ip saddr {10.0.0.4, 10.0.0.5} accept",
    ),
    "some pods of other namespaces": (
        {
            "namespaceSelector": {"matchLabels": {"team": "a"}},
            "podSelector": {"matchLabels": {"app": "client"}},
        },
        "ip saddr {10.0.0.4} accept",
    ),
    "a range with exceptions": (
        {"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.1.0.0/16", "10.1.2.0/24"]}},
        "ip saddr 10.0.0.0/8 ip saddr != { 10.1.0.0/16 } accept",
    ),
    "a range of IPv6": ({"ipBlock": {"cidr": "fd00::/8"}}, "ip6 saddr fd00::/8 accept"),
}


@pytest.mark.parametrize("name", PEERS)
def test_policy_peers_select_addresses(name):
    peer, expected = PEERS[name]
    objects = (
        namespace("default"),
        namespace("other", team="a"),
        pod("a", "10.0.0.2", app="client"),
        pod("b", "10.0.0.3"),
        pod("c", "10.0.0.4", within="other", app="client"),
        pod("d", "10.0.0.5", within="other", node="node-2"),
        pod("ended", "10.0.0.6", phase="Succeeded", app="client"),
        pod("of-the-host", "172.30.0.2", host_network=True, app="client"),
    )
    assert rules(policy("p", ingress=[{"from": [peer]}]), *objects) == [expected]


PORTS = {
    "none": ([], ["accept"]),
    "a number": ([{"port": 80}], ["tcp dport { 80 } accept"]),
    "ranges that overlap": (
        [{"port": 90}, {"port": 80, "endPort": 95}, {"port": 96}, {"port": 99}],
        ["tcp dport { 80-96, 99 } accept"],
    ),
    "a whole protocol": ([{"protocol": "UDP"}], ["udp dport { 0-65535 } accept"]),
    "a name": ([{"port": "web"}], ["ip daddr . tcp dport {10.0.0.2 . 80, 10.0.0.3 . 8080} accept"]),
}


@pytest.mark.parametrize("name", PORTS)
def test_policy_ports_select_traffic(name):
    ports, expected = PORTS[name]
    pods = pod("a", "10.0.0.2", ports=[("web", 80)]), pod("b", "10.0.0.3", ports=[("web", 8080), ("x", 1)])
    assert rules(policy("p", egress=[{"ports": ports}], policyTypes=["Egress"]), *pods) == expected


def test_a_pod_is_isolated_by_the_policies_that_select_it():
    table = NetworkPolicyTableBuilder("node-1")
    table.set_pod(pod("web", "10.0.0.2", app="web"))
    table.set_pod(pod("far", "10.0.0.9", node="node-2", app="web"))
    assert not table.build_table().sets["ingress-ip"].elements
    table.set_policy(policy("one", {"app": "web"}, ingress=[FROM_CLIENT]))
    table.set_policy(policy("two", egress=[{}]))
    table.set_policy(policy("elsewhere", within="other"))
    made = table.build_table()
    assert made.sets["ingress-ip"].elements == {"10.0.0.2": "goto ingress-pod/default/web"}
    jumps = ("jump ingress/default/one", "jump ingress/default/two")
    assert made.chains["ingress-pod/default/web"].rules == ("ip saddr 10.0.0.2 accept", *jumps, "drop")
    assert made.chains["egress-pod/default/web"].rules[1:] == ("jump egress/default/two", "drop")


def test_a_new_sandbox_is_isolated_before_its_address_is_in_the_status():
    table = NetworkPolicyTableBuilder("node-1")
    table.set_policy(policy("all"))
    old, new = pod("web-0", "10.0.0.2", uid="old"), pod("web-0", uid="new")
    table.set_pod(old)
    table.set_sandbox_ips(new, ("10.0.0.3",))
    table.set_pod(old)
    table.remove_pod(old)
    table.set_pod(new)
    assert set(table.build_table().sets["ingress-ip"].elements) == {"10.0.0.3"}
    table.remove_pod(new)
    assert not table.build_table().sets["ingress-ip"].elements


def random_change(chance, objects):
    """Change one object, and return the call that tells a table about it."""
    kind = chance.choice(("pod", "pod", "namespace", "policy"))
    name, within = chance.choice("abcd"), chance.choice(("default", "other"))
    key = (kind, within, name if kind != "namespace" else "")
    if key in objects and kind != "namespace" and chance.random() < 0.4:
        gone = objects.pop(key)
        if kind == "pod":
            return lambda table: table.remove_pod(gone)
        return lambda table: table.remove_policy(within, name)
    label = {"app": chance.choice("xy")}
    if kind == "namespace":
        new = namespace(within, **label)
        call = "set_namespace"
    elif kind == "pod":
        ip, ports = f"10.0.{len(within)}.{ord(name)}", [("web", chance.choice((80, 81)))]
        new = pod(name, *([ip] * chance.randint(0, 1)), within=within, ports=ports, **label)
        call = "set_pod"
    else:
        peer = chance.choice(
            ({"podSelector": {"matchLabels": label}}, {"namespaceSelector": {"matchLabels": label}})
        )
        new = policy(
            name, chance.choice((None, label)), within, ingress=[{"from": [peer], "ports": [{"port": "web"}]}]
        )
        call = "set_policy"
    objects[key] = new
    return lambda table: getattr(table, call)(new)


def content(table):
    return {name: (each.type, dict(each.elements)) for name, each in table.sets.items()}, {
        name: (each.hook, sorted(each.rules)) for name, each in table.chains.items()
    }


@pytest.mark.parametrize("seed", range(5))
def test_changes_one_by_one_give_the_same_rules_as_all_at_once(seed):
    chance, objects, table = random.Random(seed), {}, NetworkPolicyTableBuilder("node-1")
    before = EMPTY
    for _ in range(200):
        random_change(chance, objects)(table)
        fresh = NetworkPolicyTableBuilder("node-1")
        for (kind, _, _), each in objects.items():
            getattr(fresh, f"set_{kind}")(each)
        after = table.build_table()
        assert content(after) == content(fresh.build_table()), f"seed {seed}"
        assert (
            bool(build_table_update_script("inet t", before, after)) is (content(before) != content(after))
            or before is EMPTY
        )
        before = after
