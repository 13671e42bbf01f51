"""Quantities and durations are ordered and added by their amounts, and are strings in all else."""

import copy
import json
import pickle
from datetime import timedelta
from decimal import Decimal

import msgspec
import pytest

from kube import from_dict, to_dict, to_yaml
from kube.api.types.core_v1 import ResourceRequirements
from kube.apimachinery import serializer
from kube.types import Duration, Quantity, Time


@pytest.mark.parametrize(
    ("small", "large"),
    [
        (Quantity("2Gi"), Quantity("10Gi")),
        (Quantity("512Mi"), "2Gi"),
        ("500m", Quantity("1")),
        (Quantity("1500m"), 2),
        (Decimal("0.1"), Quantity("1")),
        (Duration("9s"), Duration("10s")),
        ("59m", Duration("1h")),
        (Duration("2m"), timedelta(hours=1)),
    ],
)
def test_the_order_is_numeric(small, large):
    assert (small < large, small <= large, small > large, small >= large) == (True, True, False, False)
    assert (min(large, small), max(small, large)) == (small, large)


def test_arithmetic_is_numeric():
    assert Quantity("1Gi") + Quantity("512Mi") == "1536Mi"
    assert "1" - Quantity("250m") == "750m"
    assert sum([Quantity("100m"), Quantity("2")]) == "2100m"
    assert 2 * Quantity("1Gi") == Quantity("1Gi") * 2 == "2Gi"
    assert Quantity("1") * 0.1 == Quantity("1") / 10 == "100m"
    assert sum([Duration("45m"), Duration("30m")]) - timedelta(minutes=5) == "1h10m0s"
    assert Duration("1h") / 4 < "1h"
    assert Quantity("0") + Quantity("1Gi") == "1Gi"
    assert Quantity("1Gi") / Quantity("256Mi") == Duration("1h") / "15m" == 4
    assert (-Quantity("1Gi"), abs(Quantity("-1")), Quantity("1Gi") % "300Mi") == ("-1Gi", "1", "124Mi")


@pytest.mark.parametrize(
    "calculate",
    [
        lambda: Quantity("1") < "many",
        lambda: Quantity("1") + Duration("1s"),
        lambda: Quantity("1Gi") + "512MB",
        lambda: Quantity("1") * Quantity("2"),
        lambda: Duration("1s") < 5,
        lambda: Time("2030-01-01T00:00:00Z") + Duration("1h"),
    ],
)
def test_an_operation_without_a_meaning_raises(calculate):
    with pytest.raises(TypeError):
        calculate()


@pytest.mark.parametrize("value", [Quantity("2Gi"), Duration("1m30s")])
def test_a_value_is_a_string_in_all_else(value):
    text = "".join(value)
    assert (str(value), f"{value:>8}", repr(value), hash(value)) == (
        text,
        f"{text:>8}",
        repr(text),
        hash(text),
    )
    assert "limit: " + value + "!" == f"limit: {text}!"
    assert value + " each" == f"{text} each"
    assert json.dumps(value).encode() == msgspec.json.encode(value) == f'"{text}"'.encode()
    for twin in (copy.deepcopy(value), pickle.loads(pickle.dumps(value))):  # the test's own data
        assert (twin, type(twin)) == (value, type(value))


def test_decoded_fields_are_numeric_and_exported_ones_are_plain():
    resources = serializer.decode(ResourceRequirements, b'{"requests":{"cpu":2},"limits":{"cpu":"10"}}')
    assert resources.requests["cpu"] < resources.limits["cpu"]
    quota = from_dict({"apiVersion": "v1", "kind": "ResourceQuota", "spec": {"hard": resources.limits}})
    assert quota.spec.hard["cpu"] > "9"
    assert type(to_dict(quota)["spec"]["hard"]["cpu"]) is str
    assert 'cpu: "10"' in to_yaml(quota)
