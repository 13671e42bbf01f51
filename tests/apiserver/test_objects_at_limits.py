"""An object that was accepted can be changed and deleted, however close it is to a limit."""

import json
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pytest

from kube.api.protobuf import json_to_protobuf
from kube.apimachinery.json.body_limits import (
    MAX_DEPTH,
    MAX_FIELD_NAMES,
    MAX_OBJECTS,
    MAX_OBJECTS_OF_PODS,
    MAX_VALUES,
)
from kube.apiserver.storage.headroom import CREATE_HEADROOM_BYTES
from kube.store.kv import MAX_REQUEST_BYTES
from kube.testing.thread import cluster_in_thread
from tests.apiserver.test_free_form import APPLY, PROTOBUF, define_things
from tests.compatibility.rest import MERGE_PATCH, Rest

THING = ("example.com/v1", "Thing", "/apis/example.com/v1/namespaces/default/things")
CONFIG_MAP = ("v1", "ConfigMap", "/api/v1/namespaces/default/configmaps")
TEMPLATE = ("v1", "PodTemplate", "/api/v1/namespaces/default/podtemplates")
REVISION = ("apps/v1", "ControllerRevision", "/apis/apps/v1/namespaces/default/controllerrevisions")


@pytest.fixture(scope="module")
def rest(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rest]:
    path = tmp_path_factory.mktemp("kube") / "kubeconfig"
    with cluster_in_thread(path, nodes=0, controllers=(), scheduler=False), closing(Rest(path)) as rest:
        define_things(rest)
        yield rest


def tree_of(kind: tuple[str, str, str], name: str, body: dict[str, Any]) -> dict[str, Any]:
    metadata = {"name": name, "finalizers": ["example.com/a"]}
    return {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, **body}


def change_and_delete(rest: Rest, kind: tuple[str, str, str], name: str) -> None:
    url = f"{kind[2]}/{name}"
    labelled = rest.merge(url, {"metadata": {"labels": {"merged": ""}}})
    labelled["metadata"]["labels"]["replaced"] = ""
    replaced = rest.put(url, json.dumps(labelled, separators=(",", ":")).encode())
    if kind is not THING:
        rest.put(url, json_to_protobuf(json.dumps(replaced).encode()), content_type=PROTOBUF)
    config = {"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": name, "labels": {"applied": ""}}}
    rest.ok("PATCH", url, config, content_type=APPLY, fieldManager="test")
    marked = rest.delete(url, propagationPolicy="Foreground")["metadata"]
    assert sorted(marked["labels"]) == ["applied", "merged", "replaced"]
    assert marked["deletionTimestamp"]
    rest.json_patch(url, {"op": "remove", "path": "/metadata/finalizers"})
    assert not rest.exists(url)


def nested(depth: int) -> Any:
    return {"a": nested(depth - 1)} if depth else 1


def tolerations(number: int) -> dict[str, Any]:
    """Defaults add objects."""
    spec = {"containers": [{"name": "a", "image": "a"}], "tolerations": [{"operator": "Exists"}] * number}
    return {"template": {"spec": spec}}


@pytest.mark.parametrize(
    ("kind", "body", "most"),
    [
        pytest.param(THING, lambda number: {"spec": {"a": [10] * number}}, MAX_VALUES - 5, id="values"),
        pytest.param(REVISION, lambda number: {"data": {"a": [{"b": 1}] * number}}, MAX_OBJECTS - 2, id="objects"),
        pytest.param(TEMPLATE, tolerations, MAX_OBJECTS_OF_PODS - 4, id="pods"),
        pytest.param(CONFIG_MAP, lambda number: {"data": {f"k{each}": "" for each in range(number)}}, MAX_FIELD_NAMES - 4, id="names"),
        pytest.param(THING, lambda number: {"spec": nested(number)}, MAX_DEPTH - 1, id="depth"),
    ],
)  # fmt: skip
@pytest.mark.long
def test_an_object_at_a_body_limit_is_handled(rest: Rest, kind: Any, body: Callable[[int], Any], most: int):
    assert rest("POST", kind[2], tree_of(kind, "a", body(most + 1))).status in (400, 413)
    rest.create(kind[2], tree_of(kind, "a", body(most)))
    change_and_delete(rest, kind, "a")


@pytest.mark.long
def test_with_more_managed_fields_than_a_body_may_have_objects(rest: Rest):
    step = dict.fromkeys("abcdefghijklmnop", 1)
    made = rest.create(
        THING[2], tree_of(THING, "wide", {"spec": {f"step-{each}": step for each in range(2500)}})
    )
    assert json.dumps(made["metadata"]).count("{") > MAX_OBJECTS
    change_and_delete(rest, THING, "wide")


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "grown"), [(THING, False), (THING, True), (REVISION, False)], ids=["custom", "grown", "built-in"]
)
def test_an_object_at_the_size_limit_of_the_store_is_handled(rest: Rest, kind: Any, grown: bool):
    """The largest object is found by halving, to within the size of a label."""
    if grown:
        rest.create(kind[2], tree_of(kind, "full", {}))

    def accepted(size: int) -> bool:
        body = {"data": {"a": "x" * size}}
        if grown:
            return rest("PATCH", f"{kind[2]}/full", body, content_type=MERGE_PATCH).status == 200
        return rest("POST", kind[2], tree_of(kind, f"full-{size}", body)).status == 201

    fits, too_large = MAX_REQUEST_BYTES - 2 * CREATE_HEADROOM_BYTES, MAX_REQUEST_BYTES
    while too_large - fits > 16:
        middle = (fits + too_large) // 2
        fits, too_large = (middle, too_large) if accepted(middle) else (fits, middle)
    assert fits > MAX_REQUEST_BYTES - CREATE_HEADROOM_BYTES - 1024
    change_and_delete(rest, kind, "full" if grown else f"full-{fits}")
