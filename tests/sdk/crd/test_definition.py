"""The CRD that a class generates, and the classes that have none."""

import datetime as dt
import decimal
import itertools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Literal, TypedDict

import msgspec
import pytest
from msgspec import Meta

import kube
from kube import CustomResource, Model, PrinterColumn, ScaleSubresource, build_crd, cel_rule, list_type
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import PodTemplateSpec
from kube.sdk.crd.definition import group_versions
from tests.sdk.crd.random_classes import build_class
from tests.sdk.sites import Route, Site, SiteSpec, SiteStatus, site

INT = {"type": "integer", "format": "int64"}


def version_of(cls) -> dict:
    return kube.to_dict(build_crd(cls))["spec"]["versions"][0]


def class_with(annotation, *default):
    namespace = {"__module__": __name__, "__annotations__": {"my_field": annotation}}
    return build_class(
        "Thing", type(Model)("Spec", (Model,), namespace | dict(zip(["my_field"], default, strict=False)))
    )


def schema_of(annotation, *default) -> dict:
    root = version_of(class_with(annotation, *default))["schema"]["openAPIV3Schema"]
    return root["properties"]["spec"]["properties"]["myField"]


def test_the_crd_has_what_the_class_says():
    crd, version = build_crd(Site), version_of(Site)
    assert (crd.metadata.name, crd.spec.scope, crd.spec.names.short_names) == (
        "sites.example.com",
        "Namespaced",
        ("st",),
    )
    assert version["additionalPrinterColumns"] == [
        {"name": "Replicas", "type": "integer", "jsonPath": ".spec.replicas"}
    ]
    assert version["subresources"] == {
        "status": {},
        "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"},
    }
    root = version["schema"]["openAPIV3Schema"]
    spec, status = root["properties"]["spec"], root["properties"]["status"]
    assert (root["description"], root["required"], spec["required"]) == (Site.__doc__, ["spec"], ["image"])
    assert spec["x-kubernetes-validations"] == [
        {"rule": "self.replicas >= self.minReplicas", "message": "too few replicas"}
    ]
    assert spec["properties"]["image"] == {"type": "string", "description": "The container image."}
    assert spec["properties"]["replicas"] == {**INT, "minimum": 0, "maximum": 20, "default": 1}
    assert spec["properties"]["host"] == {"type": "string", "nullable": True}
    assert spec["properties"]["routes"]["x-kubernetes-list-map-keys"] == ["path"]
    assert status["properties"]["conditions"]["x-kubernetes-list-map-keys"] == ["type"]
    assert "default" not in status


@dataclass
class Point:
    x: int


class Size(TypedDict, total=False):
    x: int


@pytest.mark.parametrize(
    ("field", "expected"),
    [
        ((Literal["a", "b"], "b"), {"type": "string", "enum": ["a", "b"], "default": "b"}),
        ((Annotated[int, Meta(gt=0, le=9)],), {**INT, "minimum": 0, "exclusiveMinimum": True, "maximum": 9}),
        ((Annotated[int, Meta(ge=0, lt=9)],), {**INT, "minimum": 0, "maximum": 9, "exclusiveMaximum": True}),
        ((int | None, 5), {**INT, "nullable": True, "default": 5}),
        (
            (Annotated[str, Meta(pattern="^a", description="A.")],),
            {"type": "string", "pattern": "^a", "description": "A."},
        ),
        ((Annotated[str, Meta(extra_json_schema={"format": "ipv4"})],), {"type": "string", "format": "ipv4"}),
        ((dict[str, int],), {"type": "object", "additionalProperties": INT}),
        ((Sequence[int], ()), {"type": "array", "items": INT, "nullable": True}),
        ((Any, None), {"x-kubernetes-preserve-unknown-fields": True, "nullable": True}),
        ((Point,), {"type": "object", "properties": {"x": INT}, "required": ["x"]}),
        ((Size,), {"type": "object", "properties": {"x": INT}}),
        (
            (Annotated[int, cel_rule("self > 0"), cel_rule("self == oldSelf")],),
            {**INT, "x-kubernetes-validations": [{"rule": "self > 0"}, {"rule": "self == oldSelf"}]},
        ),
    ],
)
def test_a_field_has_the_schema_of_its_annotation(field, expected):
    assert schema_of(*field) == expected


def test_a_built_in_type_has_its_list_keys_and_required_fields():
    containers = schema_of(PodTemplateSpec)["properties"]["spec"]["properties"]["containers"]
    ports = containers["items"]["properties"]["ports"]
    assert (containers["x-kubernetes-list-map-keys"], containers["items"]["required"]) == (["name"], ["name"])
    assert ports["items"]["properties"]["protocol"]["default"] == "TCP"


@pytest.mark.long
def test_every_built_in_kind_can_be_a_field_unless_it_is_recursive():
    refused = {}
    for kind in {each.type for each in build_builtin_resource_table()}:
        try:
            build_crd(class_with(kind))
        except TypeError as error:
            refused[kind.__name__] = str(error)
    assert {name: why for name, why in refused.items() if "contains itself" not in why} == {}


class Tree(Model):
    children: list[Tree]


class Unresolved(Model):
    part: Missing  # noqa: F821  # the mistake under test


@pytest.mark.parametrize(
    ("field", "message"),
    [
        ((Tree,), r"my_field\.children\[\] .*Tree contains itself"),
        ((Route | SiteSpec,), "my_field: .*tagged"),
        ((str | list[str],), "my_field .*one type"),
        ((Literal["a", 1],), "my_field .*all strings or all integers"),
        ((dict[int, str],), "my_field .*keys"),
        ((list[tuple[int, str]],), r"my_field\[\] .*one type"),
        ((dt.timedelta,), "my_field .*Duration"),
        ((decimal.Decimal,), "my_field .*Quantity"),
        ((complex,), "my_field .*complex has no schema"),
        ((Unresolved,), "my_field: name 'Missing'"),
        ((Annotated[int, Meta(le=2**53 + 1)],), "my_field .*can't hold"),
        ((Annotated[str, Meta(ge=1)],), "my_field: "),
        ((Annotated[str, Meta(pattern="(?=a)")],), r"myField\.pattern: .*regular expression"),
        ((Annotated[int, Meta(ge=1)], 0), r"myField\.default: "),
        ((int, None), "my_field .*default"),
        ((Annotated[list[str], Meta(min_length=1)], []), "my_field .*default"),
        (
            (int, msgspec.field(default_factory=itertools.count().__next__)),
            "my_field .*differs from call to call",
        ),
        ((Annotated[list[Route], list_type("map", "name")],), "myField.*list-map-keys"),
        ((Annotated[int, cel_rule("self.nothing")],), "myField.*compilation failed"),
    ],
)
def test_a_type_without_a_structural_schema_is_refused_with_the_name_of_the_field(field, message):
    with pytest.raises(TypeError, match=rf"Thing\.spec\.{message}"):
        build_crd(class_with(*field))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({}, "Thing has no API group"),
        ({"group": "example"}, "at least one dot"),
        ({"group": "a.b", "plurals": "x"}, "did you mean plural"),
        ({"group": "a.b", "scope": "cluster"}, '"Cluster", "Namespaced"'),
        ({"group": "a.b", "short_names": "th"}, "short_names: pass a list"),
        ({"group": "a.b", "rules": ["self.a"]}, "cel_rule"),
        ({"group": "a.b", "columns": [PrinterColumn("A", ".spec.min_replicas")]}, "no field .* minReplicas"),
        ({"group": "a.b", "scale": ScaleSubresource(".spec.image")}, "type integer at .spec.image"),
    ],
)
def test_a_mistake_in_the_class_statement_is_explained(options, message):
    namespace = {"__module__": __name__, "__annotations__": {"spec": SiteSpec, "status": SiteStatus}}
    with pytest.raises(TypeError, match=message):
        build_crd(type(Model)("Thing", (CustomResource,), namespace, **options))


def test_a_status_that_a_new_object_could_not_have_is_refused():
    class Thing(CustomResource, group="example.com"):
        status: Route

    with pytest.raises(TypeError, match=r"Thing\.status is required, but a new object has no status"):
        build_crd(Thing)


def test_a_subclass_inherits_the_group_and_scope_but_has_its_own_kind():
    class Base(CustomResource, group="example.com", version="v2", scope="Cluster", plural="basen"):
        pass

    class Policy(Base, columns=[PrinterColumn("Ready", '.status.conditions[?(@.type=="Ready")].status')]):
        status: SiteStatus

    crd = build_crd(Policy)
    assert (crd.metadata.name, crd.spec.scope, crd.spec.versions[0].name) == (
        "policies.example.com",
        "Cluster",
        "v2",
    )


async def test_versions_of_a_kind_that_are_applied_together_share_one_crd():
    class SiteV2(Site, kind="Site", version="v2", short_names=["st"]):
        pass

    async with kube.Cluster(nodes=0, manifests=[Site, SiteV2]) as cluster:
        await cluster.client.create(site("a"))
        assert (await cluster.client.get(SiteV2, "a")).api_version == "example.com/v2"


class Group(Model):
    members: tuple[str, ...] = ()


def test_the_items_of_a_default_get_the_empty_lists_that_a_rule_reads():
    groups = Annotated[tuple[Group, ...], Meta(max_length=9), cel_rule("self.all(g, size(g.members) < 9)")]
    assert schema_of(groups, (Group(),))["default"] == [{"members": []}]


def test_a_kind_of_another_group_is_not_a_version():
    class Foreign(Site, kind="Site", group="example.org"):
        pass

    assert group_versions([Site, Foreign]) == [[Site], [Foreign]]
    with pytest.raises(TypeError, match="differ in their group"):
        build_crd(Site, Foreign)


class Tagged(msgspec.Struct, tag=True):
    name: str


@pytest.mark.parametrize(
    ("annotation", "message"),
    [
        (Annotated[bytes, Meta(max_length=3)], "would count base64"),
        (Annotated[dt.datetime, Meta(tz=False)], "needs a time zone"),
        (Annotated[float, Meta(multiple_of=0.1)], "rounds multiples"),
        (Annotated[int, Meta(le=2**53 + 3)], "bounds are floats"),
        (int | dt.date, "only a plain str"),
        (Tagged, "is tagged or array_like"),
    ],
)
def test_a_constraint_that_the_server_would_check_differently_is_refused(annotation, message):
    with pytest.raises(TypeError, match=message):
        schema_of(annotation)


def test_the_limits_of_int64_need_no_bounds_and_the_first_example_is_kept():
    assert schema_of(Annotated[int, Meta(ge=-(2**63), le=2**63 - 1, examples=[1, 2])]) == {
        **INT,
        "example": 1,
    }


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        (".metadata.generation", "integer"),
        (".metadata.name", "string"),
        (".spec.routes[*].port", "integer"),
        (".status.conditions[0].lastTransitionTime", "date"),
    ],
)
def test_a_column_has_the_type_of_its_field(path, kind):
    class Shown(Site, columns=[PrinterColumn("A", path)]):
        pass

    assert version_of(Shown)["additionalPrinterColumns"][0]["type"] == kind
