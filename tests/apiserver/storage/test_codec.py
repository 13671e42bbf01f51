"""Stored bytes take no more memory than their length."""

import sys
import tracemalloc
from typing import Any

import pytest

from kube.api.defaults import apply_defaults
from kube.api.resources import ObjectHandler
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import ConfigMap, Container, Node, NodeSpec, Pod, PodSpec, Taint
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import ZERO_TIME
from kube.apiserver.storage.codec import MAX_REUSED_BUFFER_BYTES, Codec

ZERO: Any = ZERO_TIME


def config_map(size: int) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name="a", namespace="default"), data={"key": "x" * size})


@pytest.mark.parametrize("size", [10, 700, 2000, 9000, 2 * MAX_REUSED_BUFFER_BYTES])
def test_values_take_no_more_than_their_length(size: int) -> None:
    codec, obj = Codec(ObjectHandler(ConfigMap)), config_map(size)
    codec.encode(obj)
    tracemalloc.start()
    try:
        values = [codec.encode(obj) for _ in range(20)]
        taken = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert taken < 1.02 * 20 * sys.getsizeof(values[0]) + 1000
    assert values[0] == encode(obj)


def test_a_short_object_after_a_long_one() -> None:
    codec = Codec(ObjectHandler(ConfigMap))
    assert [codec.encode(config_map(size)) for size in (5000, 5)] == [
        encode(config_map(size)) for size in (5000, 5)
    ]


@pytest.mark.parametrize(
    ("kind", "nulls"),
    [
        (EndpointSlice, (b'"endpoints":null', b'"ports":null')),
        (CustomResourceDefinition, (b'"status":{"conditions":null',)),
    ],
)
def test_empty_lists_are_encoded_as_null_where_clients_expect_it(kind: Any, nulls: tuple[bytes, ...]) -> None:
    codec, obj = Codec(ObjectHandler(kind)), kind(metadata=ObjectMeta(name="a"))
    value = codec.encode(obj)
    assert all(null in value for null in nulls)
    assert codec.decode(value) == (apply_defaults(obj), apply_defaults(obj) == obj)


@pytest.mark.parametrize(
    "obj",
    [
        Lease(metadata=ObjectMeta(name="a"), spec=LeaseSpec(renew_time=ZERO)),
        Node(metadata=ObjectMeta(name="a"), spec=NodeSpec(taints=(Taint(key="k", time_added=ZERO),))),
    ],
    ids=["lease", "node"],
)
def test_zero_times_are_still_there_when_read(obj: Any) -> None:
    codec = Codec(ObjectHandler(type(obj)))
    value = codec.encode(obj)
    assert b'":null' in value
    assert codec.encode(codec.decode(value)[0]) == value


def test_pods_of_several_templates() -> None:
    codec = Codec(ObjectHandler(Pod))
    for number in range(12):
        containers = tuple(Container(name=name, image=f"i:{number % 6}") for name in "ab"[: number % 2 + 1])
        spec = PodSpec(containers=containers, node_name="n" if number > 9 else "")
        pod = Pod(metadata=ObjectMeta(name=f"p{number}"), spec=spec)
        assert codec.encode(pod) == encode(pod)
