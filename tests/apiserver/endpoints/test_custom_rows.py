"""A row that is made while the server runs is served in full, though its kind has no Struct of its own."""

from typing import Any

import pytest
from msgspec import field

from kube.api.resources import ObjectHandler, Resource
from kube.apimachinery.meta.struct import ApiStruct
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.registry.table import install_resource
from tests.apiserver.strategies import strategy_of

WIDGETS = "/apis/example.com/v1/namespaces/default/widgets"
TYPE = {"kind": "Widget", "apiVersion": "example.com/v1"}


class Anything(ApiStruct, frozen=True, kw_only=True, rename={"api_version": "apiVersion"}):
    """The one Struct for the objects of all such rows."""

    kind: str = ""
    api_version: str = ""
    metadata: ObjectMeta = ObjectMeta()
    spec: dict[str, Any] = field(default_factory=dict)


class WidgetObjects(ObjectHandler):
    """Widgets have a size, by default 1."""

    zero = Anything(kind="Widget", api_version="example.com/v1")
    patch_schema = None
    must_name_kind = True

    def __init__(self) -> None:
        super().__init__(Anything)

    def default(self, obj: Anything) -> Anything:
        if "size" in obj.spec:
            return obj
        return Anything(
            kind=obj.kind, api_version=obj.api_version, metadata=obj.metadata, spec={"size": 1, **obj.spec}
        )


class CustomResource(Resource, frozen=True, kw_only=True):
    own: Any

    @property
    def objects(self) -> ObjectHandler:
        return self.own


@pytest.fixture
def widgets(api) -> None:
    row = CustomResource(
        group="example.com",
        version="v1",
        kind="Widget",
        plural="widgets",
        singular="widget",
        list_kind="WidgetList",
        namespaced=True,
        verbs=("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"),
        storage_group="example.com",
        storage_version="v1",
        storage_prefix="example.com/widgets",
        type_reference="",
        generation=True,
        own=WidgetObjects(),
    )
    api.core.table.add(row)
    install_resource(api.core.registry, row, api.core.factory.storage, strategy_of(row))


@pytest.mark.usefixtures("widgets")
async def test_a_custom_object_supports_crud(api) -> None:
    made = await api.call("POST", WIDGETS, {**TYPE, "metadata": {"name": "w"}, "spec": {"colour": "red"}})
    assert made.status == 201, made.text
    assert made.json["spec"] == {"colour": "red", "size": 1}
    assert (made.json["kind"], made.json["metadata"]["generation"]) == ("Widget", 1)

    patched = await api.call(
        "PATCH",
        f"{WIDGETS}/w",
        b'{"spec": {"size": 2}}',
        headers={"Content-Type": "application/merge-patch+json"},
    )
    assert patched.json["spec"] == {"colour": "red", "size": 2}
    assert patched.json["metadata"]["generation"] == 2

    replaced = await api.call("PUT", f"{WIDGETS}/w", {**patched.json, "spec": {}})
    assert replaced.json["spec"] == {"size": 1}

    listed = (await api.get(WIDGETS)).json
    assert (listed["kind"], listed["apiVersion"]) == ("WidgetList", "example.com/v1")
    assert [each["spec"] for each in listed["items"]] == [{"size": 1}]

    assert (await api.call("DELETE", f"{WIDGETS}/w")).status == 200
    assert (await api.get(f"{WIDGETS}/w")).status == 404


@pytest.mark.usefixtures("widgets")
async def test_what_needs_a_schema_is_refused(api) -> None:
    await api.call("POST", WIDGETS, {**TYPE, "metadata": {"name": "w"}})
    patched = await api.call(
        "PATCH",
        f"{WIDGETS}/w",
        b"{}",
        headers={"Content-Type": "application/strategic-merge-patch+json"},
    )
    assert patched.status == 415


@pytest.mark.usefixtures("widgets")
async def test_a_body_of_another_version_is_refused(api) -> None:
    body = {"apiVersion": "example.com/v2", "kind": "Widget", "metadata": {"name": "w"}}
    made = await api.call("POST", WIDGETS, body)
    assert made.status == 400
    assert made.json["message"] == (
        "the API version in the data (example.com/v2) does not match the expected API version (example.com/v1)"
    )


@pytest.mark.usefixtures("widgets")
@pytest.mark.parametrize(
    ("method", "path", "status", "message"),
    [
        ("GET", f"{WIDGETS}/w/logs", 404, 'widgets.example.com "w" not found'),
        ("POST", f"{WIDGETS}/w", 405, 'create is not supported on resources of kind "widgets.example.com"'),
        ("PUT", WIDGETS, 400, "name must be provided"),
        ("GET", "/apis/example.com/v1/gadgets", 404, "404 page not found\n"),
        ("GET", "/apis/example.com/v2/widgets", 404, "404 page not found\n"),
        ("DELETE", "/apis/example.com/v1/widgets", 404, "404 page not found\n"),
        ("GET", "/apis/example.com/v2", 404, "404 page not found\n"),
    ],
)
async def test_an_unserved_request_is_rejected_with_upstreams_message(
    api, method, path, status, message
) -> None:
    answer = await api.call(method, path)
    is_text = message.startswith("404 page")
    assert (answer.status, answer.text if is_text else answer.json["message"]) == (status, message)


@pytest.mark.usefixtures("widgets")
async def test_a_list_always_has_a_continue_field(api) -> None:
    assert (await api.get(WIDGETS)).json["metadata"]["continue"] == ""
    assert (await api.call("HEAD", WIDGETS)).status == 200
