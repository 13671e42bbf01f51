"""What users see of definitions and their objects: tables and warnings."""

from kube.api.apiextensions.columns import build_crd_table_printer
from kube.api.apiextensions.custom_object import build_custom_object
from kube.api.printers.registry import printer_for
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.warnings.definitions import WARNINGS
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import decode, encode
from tests.apiserver.apiextensions.conftest import definition


def typed(tree):
    return decode(CustomResourceDefinition, encode(tree))


def test_crds_are_printed_as_a_table():
    tree = definition(name="v2")
    tree["metadata"]["creationTimestamp"] = "2026-01-02T03:04:05Z"
    tree["spec"]["names"]["shortNames"] = ["w", "wd"]
    tree["spec"]["versions"] += [{"name": "v1", "served": True}, {"name": "v0", "served": False}]
    tree["status"] = {"conditions": [{"type": "Established", "status": "True"}]}
    table = printer_for("apiextensions.k8s.io", "CustomResourceDefinition")
    cells = table.cells(typed(tree), 0)
    assert [
        (column.name, column.priority, cell) for column, cell in zip(table.columns, cells, strict=True)
    ] == [
        ("Name", 0, "widgets.example.com"),
        ("Scope", 0, "Namespaced"),
        ("Versions", 0, "v1,v2(storage)"),
        ("Created At", 0, "2026-01-02T03:04:05Z"),
        ("Group", 1, "example.com"),
        ("Kind", 1, "Widget"),
        ("ShortNames", 1, "w,wd"),
        ("Established", 1, True),
    ]


def test_cells_of_null_and_of_an_empty_date():
    columns = [{"name": kind, "type": kind, "jsonPath": f".{kind}"} for kind in ("string", "date")]
    (version,) = typed(definition(additionalPrinterColumns=columns)).spec.versions
    obj = build_custom_object("Widget", "example.com/v1", ObjectMeta(name="w"), {"string": None, "date": ""})
    assert build_crd_table_printer(version).cells(obj, 0) == ("w", "<no value>", "<unknown>")


def test_a_set_of_objects_gets_a_warning_once():
    listed = {"type": "array", "x-kubernetes-list-type": "set", "items": {"type": "object"}}
    made = typed(definition({"type": "object", "properties": {"a": listed, "b": listed}}))
    warnings = WARNINGS[CustomResourceDefinition]
    assert list(warnings.create(made)) == [
        'x-kubernetes-list-type: set for items of type "object" is not supported by server-side apply or CEL validation rules'
    ]
    assert not warnings.update(made, made)
