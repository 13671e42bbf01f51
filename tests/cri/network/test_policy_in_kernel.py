"""NetworkPolicies decide which connections between real pods succeed."""

import asyncio

from kube.cri.network.nftables import build_table_update_script, replace_table_script
from kube.cri.network.policy import NetworkPolicyTableBuilder
from tests.cri.network.objects import namespace, pod, policy

TABLE = "inet kube-network-policies"
CLIENTS = {"friend": {"app": "friend"}, "stranger": {}, "far": {"app": "friend"}}
"""The last one is on the other node, and in another namespace."""

CASES = {
    "free": (None, {"friend", "stranger", "far"}),
    "closed": ({"ingress": []}, set()),
    "open": ({"ingress": [{}]}, {"friend", "stranger", "far"}),
    "friends": ({"ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "friend"}}}]}]}, {"friend"}),
    "others": ({"ingress": [{"from": [{"namespaceSelector": {"matchLabels": {"team": "a"}}}]}]}, {"far"}),
    "port": ({"ingress": [{"ports": [{"port": "web"}]}]}, {"friend", "stranger", "far"}),
    "wrong-port": ({"ingress": [{"ports": [{"port": 81, "endPort": 90}]}]}, set()),
    "range": (
        {"ingress": [{"from": [{"ipBlock": {"cidr": "10.244.0.0/16", "except": ["10.244.2.0/24"]}}]}]},
        {"friend", "stranger"},
    ),
    "only-egress": ({"egress": [], "policyTypes": ["Egress"]}, {"friend", "stranger", "far"}),
}
"""The policy of each server, and the clients that reach it."""


async def test_policies_decide_who_connects(hosts):
    one, two = hosts.machines
    table = NetworkPolicyTableBuilder("node-1", ("ip", "ip6"))
    table.set_namespace(namespace("default"))
    table.set_namespace(namespace("other", team="a"))
    ips, places = {}, {}
    for name in (*CASES, *CLIENTS):
        network, machine, node, within = (
            (hosts.networks[1], two, "node-2", "other")
            if name == "far"
            else (hosts.networks[0], one, "node-1", "default")
        )
        ips[name], places[name] = await network.attach(name), (machine, name)
        labels = CLIENTS.get(name, {"server": name})
        table.set_pod(pod(name, *ips[name], within=within, node=node, ports=[("web", 80)], **labels))
    await one.run("nft", "-f", "-", stdin=replace_table_script(TABLE, table.build_table()).encode())
    before = table.build_table()
    for name, (spec, _) in CASES.items():
        await hosts.serve(places[name], 80)
        if spec is not None:
            table.set_policy(policy(name, {"server": name}, **spec))
    await one.run(
        "nft", "-f", "-", stdin=build_table_update_script(TABLE, before, table.build_table()).encode()
    )

    async def clients(server, address):
        asked = {name: hosts.ask(places[name], address, 80) for name in CLIENTS}
        answers = await asyncio.gather(*asked.values())
        return server, {name for name, answer in zip(asked, answers, strict=True) if answer}

    expected = {name: allowed for name, (_, allowed) in CASES.items()}
    found = await asyncio.gather(*(clients(name, ips[name][0]) for name in CASES))
    assert dict(found) == expected
    expected["range"] = set()  # which allows only addresses of IPv4
    assert dict(await asyncio.gather(*(clients(name, ips[name][1]) for name in CASES))) == expected

    assert await hosts.ask((one, ""), ips["closed"][0], 80), (
        "a node reaches its own pods, whatever policies say"
    )
    assert await hosts.ask(places["only-egress"], ips["free"][0], 80) is None
    assert await hosts.ask(places["only-egress"], ips["only-egress"][0], 80), "a pod reaches itself"
