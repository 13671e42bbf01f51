"""Nodes say for how long their kubelets may use a Secret before they read it again."""

import asyncio

import pytest

from kube.api.helpers.nodes import TTL_ANNOTATION
from kube.api.types.core_v1 import Node
from kube.controllers import ttl
from tests.controllers.conftest import virtual


@pytest.mark.parametrize(
    ("step", "nodes", "following"),
    [(0, 100, 0), (0, 101, 1), (1, 90, 1), (1, 89, 0), (0, 5000, 4), (4, 1, 0)],
)
def test_a_small_change_in_node_count_keeps_the_ttl(step, nodes, following):
    assert ttl.select_ttl_boundary_index(step, nodes) == following


async def test_all_nodes_of_a_larger_cluster_get_the_ttl_annotation(cluster, monkeypatch):
    monkeypatch.setattr(ttl, "_STEPS", ((0, 1, 0), (2, 9, 15)))
    cluster.run("ttl")

    async def values():
        nodes = (await cluster.client.list(Node)).items
        return [node.metadata.annotations.get(TTL_ANNOTATION) for node in nodes]

    async def become(*expected):
        async def it():
            return await values() == list(expected)

        await cluster.until(it, f"{expected}")

    await cluster.node("a")
    await become("0")
    await cluster.node("b")
    await become("15", "15")
    await cluster.client.delete(Node, "a")
    await become("0")


@virtual
async def test_101_nodes_get_their_ttl_within_seconds(cluster):
    cluster.run("ttl")
    for number in range(101):
        await cluster.node(f"node-{number}")
    await asyncio.sleep(6)
    nodes = (await cluster.client.list(Node)).items
    assert {node.metadata.annotations.get(TTL_ANNOTATION) for node in nodes} == {"15"}
