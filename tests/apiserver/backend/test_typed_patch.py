"""A patch has the same outcome on typed objects as on their JSON."""

import json
import os
import random
from collections import Counter

import pytest

from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.releases.features import LATEST
from kube.api.resources import build_builtin_resource_table
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import decode, encode
from kube.apiserver.backend.patch import MERGE_PATCH, STRATEGIC_MERGE_PATCH, Patcher
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.storage.interface import StoredObjectVersion
from kube.base.chance import SeededRandom
from kube.client.interface import Patch
from tests.integration.hot_paths import manifest, pod_spec, widget, widget_definition

PATCHES = int(os.environ.get("PATCHES", "400"))
"""For a longer search, set the environment variable PATCHES to a larger number."""
TABLE = build_builtin_resource_table()
TIME = "2026-01-01T00:00:00Z"
POD_STATUS = {
    "phase": "Running",
    "startTime": TIME,
    "podIPs": [{"ip": "10.0.0.1"}],
    "conditions": [
        {"type": "Ready", "status": "True", "lastTransitionTime": TIME},
        {"type": "b", "status": "x"},
    ],
}
POD_SPEC = pod_spec(1) | {"priority": 0, "securityContext": {"runAsUser": 1}, "nodeSelector": {"a": "b"}}
DEPLOYMENT_SPEC = {
    "replicas": 2,
    "selector": {"matchLabels": {"app": "shop"}},
    "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%"}},
    "template": {"metadata": {"labels": {"app": "shop"}}, "spec": POD_SPEC},
}
SAMPLES = [
    manifest("v1", "Pod", "a", spec=POD_SPEC, status=POD_STATUS),
    manifest("apps/v1", "Deployment", "a", spec=DEPLOYMENT_SPEC),
    manifest("apps/v1", "ControllerRevision", "a", data={"z": {"y": 1.5, "x": [1]}, "a": "b"}, revision=1),
    manifest("policy/v1", "PodDisruptionBudget", "a", spec={"selector": {"matchLabels": {"a": "b"}}}),
    manifest("rbac.authorization.k8s.io/v1", "Role", "a", rules=[{"verbs": ["get"]}]),
    widget("a", 1) | {"status": {"ready": 1}},
]
ODD_VALUES = [None, None, "", "other", "1000m", 0, 7, 2.0, 1.5, True, [], {}, ["x/z"], {"odd": 1}]


def get_handler(sample):
    if sample["kind"] != "Widget":
        return TABLE.by_api_version(sample["apiVersion"], sample["kind"]).objects
    schema = widget_definition()["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    return CustomObjectHandler("example.com/v1", "Widget", decode(JSONSchemaProps, encode(schema)))


def vary(value, rng, oddness):
    """Returns a part of the value, with some changes."""
    if rng.random() < oddness:
        return rng.choice(ODD_VALUES)
    if isinstance(value, list):
        return [vary(each, rng, oddness) for each in rng.choices(value, k=rng.randint(1, 2))]
    if not isinstance(value, dict):
        return value if rng.random() < 0.7 or value == TIME else value * 2
    kept = [key for key in value if key in ("name", "type") or rng.random() < 0.6]
    part = {key: vary(value[key], rng, oddness) for key in rng.sample(kept, len(kept))}
    if value and rng.random() < 2 * oddness:
        name = rng.choice([*value])
        directives = {
            "$patch": rng.choice(("replace", "delete")),
            "$retainKeys": kept,
            f"$setElementOrder/{name}": part.get(name, value[name]),
            f"$deleteFromPrimitiveList/{name}": ["x/y"],
        }
        part |= [rng.choice([*directives.items()])]
    return part


def find_outcome(patcher, entry):
    ctx = RequestContext(UserInfo(), TABLE.by_api_version("v1", "Pod"), 0.0, SeededRandom(1), features=LATEST)
    try:
        return json.loads(encode(patcher.apply(entry, ctx))), ctx.warnings
    except ApiError as error:
        return error.code, error.message


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda each: each["kind"])
def test_random_patches_give_the_same_object_warnings_and_errors(sample):
    sample = sample | {"metadata": sample["metadata"] | {"uid": "u", "finalizers": ["x/y"]}}
    objects, rng, paths = get_handler(sample), random.Random(1), Counter()
    for _ in range(PATCHES):
        # The object lacks some of the fields that the patch names.
        stored = {key: each for key, each in sample.items() if key != "status" or rng.random() < 0.5}
        entry = StoredObjectVersion(b"key", 1, objects.decode(json.dumps(stored, separators=",:").encode()))
        body = {
            key: each
            for key, each in sample.items()
            if key not in ("kind", "apiVersion") or rng.random() < 0.2
        }
        tree = vary(body, rng, rng.choice((0, 0.05, 0.15)))
        if not isinstance(tree, dict):
            continue
        kind = (
            MERGE_PATCH if objects.patch_schema is None else rng.choice((MERGE_PATCH, STRATEGIC_MERGE_PATCH))
        )
        patcher = Patcher(
            Patch(kind, json.dumps(tree).encode()), objects, rng.choice(("Ignore", "Warn", "Strict"))
        )
        paths[patcher._typed.try_apply(entry.object, patcher._patch, patcher._schema) is not None] += 1
        typed = find_outcome(patcher, entry)
        patcher._typed = None
        assert typed == find_outcome(patcher, entry), (kind, tree)
    assert min(paths[True], paths[False]) > PATCHES / 10, "both implementations must be exercised"


def test_what_a_patch_does_not_name_is_shared_with_the_old_object():
    objects = get_handler(SAMPLES[0])
    entry = StoredObjectVersion(b"key", 1, old := objects.decode(json.dumps(SAMPLES[0]).encode()))
    patcher = Patcher(Patch(STRATEGIC_MERGE_PATCH, b'{"status":{"phase":"Failed"}}'), objects, "")
    new = patcher.apply(
        entry, RequestContext(UserInfo(), TABLE.by_api_version("v1", "Pod"), 0.0, SeededRandom(1))
    )
    assert new.status.phase == "Failed"
    assert new.status.conditions is old.status.conditions
    assert new.metadata is old.metadata
