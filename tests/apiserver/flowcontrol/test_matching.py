"""The default flow schemas sort requests as upstream's do."""

import pytest

from kube.api.types.flowcontrol_v1 import FlowSchema, PriorityLevelConfiguration
from kube.api.validation import validate
from kube.apiserver.flowcontrol.default_objects import iter_default_flowcontrol_objects, merge_default_spec
from kube.apiserver.flowcontrol.matching import RequestDigest, flow_schema_matches
from kube.apiserver.flowcontrol.schemas import (
    priority_level_name,
    sort_by_precedence,
    update_dangling_conditions,
)
from kube.apiserver.flowcontrol.seats import compute_seat_limits

OBJECTS = tuple(iter_default_flowcontrol_objects())
LEVELS = [obj for obj in OBJECTS if isinstance(obj, PriorityLevelConfiguration)]
SCHEMAS = [obj for obj in OBJECTS if isinstance(obj, FlowSchema)]
NAMES = {level.metadata.name for level in LEVELS}
USERS = ("system:authenticated",)
ACCOUNTS = ("system:serviceaccounts", *USERS)


@pytest.mark.parametrize(
    ("request_", "schema"),
    [
        (RequestDigest("admin", ("system:masters", *USERS), "get", "", "pods", "a"), "exempt"),
        (RequestDigest("system:anonymous", ("system:unauthenticated",), "get", path="/readyz"), "probes"),
        (RequestDigest("system:anonymous", ("system:unauthenticated",), "get", path="/readyz/ping"), "probes"),
        (RequestDigest("jane", USERS, "get", path="/readyzz"), "global-default"),
        (RequestDigest("jane", USERS, "list", "", "pods"), "global-default"),
        (RequestDigest("system:kube-scheduler", USERS, "update", "coordination.k8s.io", "leases", "kube-system"), "system-leader-election"),
        (RequestDigest("system:kube-scheduler", USERS, "create", "", "pods/binding", "a"), "kube-scheduler"),
        (RequestDigest("system:node:n", ("system:nodes", *USERS), "patch", "", "nodes/status"), "system-node-high"),
        (RequestDigest("system:node:n", ("system:nodes", *USERS), "get", "", "secrets", "a"), "system-nodes"),
        (RequestDigest("system:serviceaccount:kube-system:dns", ACCOUNTS, "list", "", "services"), "kube-system-service-accounts"),
        (RequestDigest("system:serviceaccount:kube-systems:dns", ACCOUNTS, "list", "", "services"), "service-accounts"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)  # fmt: skip
def test_the_first_matching_flow_schema_is_chosen(request_, schema):
    order = sort_by_precedence(SCHEMAS, NAMES)
    assert next(found.metadata.name for found in order if flow_schema_matches(found, request_)) == schema


def test_the_default_objects_are_valid():
    for obj in OBJECTS:
        assert not validate(obj)


def test_priority_levels_get_their_shares_of_the_seats():
    found = compute_seat_limits(LEVELS)
    assert {name: (limit.nominal, limit.lower) for name, limit in found.items()} == {
        "exempt": (0, 0),
        "system": (74, 50),
        "node-high": (98, 73),
        "leader-election": (25, 25),
        "workload-high": (98, 49),
        "workload-low": (245, 24),
        "global-default": (49, 24),
        "catch-all": (13, 13),
    }


def test_a_schema_without_a_level_says_so_and_is_skipped():
    now = "2026-01-02T03:04:05Z"
    changed = {
        schema.metadata.name: schema
        for schema in update_dangling_conditions(SCHEMAS, NAMES - {"system"}, now)
    }
    assert len(changed) == len(SCHEMAS)
    [condition] = changed["system-nodes"].status.conditions
    assert (condition.status, condition.reason) == ("True", "NotFound")
    assert condition.message.endswith('named "system" but there is no such object')
    assert not list(update_dangling_conditions(changed.values(), NAMES - {"system"}, now))
    assert "system" not in {
        priority_level_name(schema) for schema in sort_by_precedence(SCHEMAS, NAMES - {"system"})
    }


def test_only_objects_that_nobody_has_taken_over_follow_the_defaults():
    level = next(level for level in LEVELS if level.metadata.name == "system")
    other = next(level for level in LEVELS if level.metadata.name == "node-high")
    assert merge_default_spec(level, level) is None
    assert merge_default_spec(level, other).spec == other.spec
    taken = type(level)(metadata=type(level.metadata)(name="system"), spec=level.spec)
    assert merge_default_spec(taken, other) is None
