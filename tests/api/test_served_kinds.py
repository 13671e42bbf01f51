"""Every served kind has its validation, and every default of fields.tsv is applied."""

import json

from kube.api.defaults import apply_defaults
from kube.api.resources import build_builtin_resource_table
from kube.api.schema import fields_of
from kube.api.validation import get_validators_for_type
from kube.apimachinery.serializer import decode, encode

TABLE = build_builtin_resource_table({"scheduling.k8s.io/v1beta1": True})
WITHOUT_RULES = {
    "ComponentStatus": "upstream has none: it is read-only",
    "SelfSubjectReview": "upstream has none: it has no spec",
    "CSINode/status": "upstream 1.36 has none",
    "LocalSubjectAccessReview": "its handler validates it",
    "SelfSubjectAccessReview": "its handler validates it",
    "SelfSubjectRulesReview": "its handler validates it",
    "SubjectAccessReview": "its handler validates it",
    "TokenReview": "its handler validates it",
}
CONSTANTS = {"ref(AzureDataDiskCachingReadWrite)": '"ReadWrite"', "ref(AzureSharedBlobDisk)": '"Shared"'}


def test_every_served_kind_has_validation():
    lacking = set()
    # An object is validated in the version in which it is stored.
    for resource in (*TABLE.list_storage_version_resources(), *(each for each in TABLE if not each.stored)):
        rules = get_validators_for_type(resource.type)
        if rules is None or (resource.stored and rules.update is None):
            lacking.add(resource.kind)
        elif resource.subresource("status") and "status" not in rules.subresources:
            lacking.add(f"{resource.kind}/status")
    assert lacking == set(WITHOUT_RULES)


def find_defaults(package, name, path=()):
    """Yields the fields that lead from this type to each field with a default."""
    for field in fields_of(package, name):
        if field.default:
            yield (*path, field)
        elif field.type.package and field.type.name != "JSONSchemaProps" and field not in path:
            yield from find_defaults(field.type.package, field.type.name, (*path, field))


def test_every_default_is_applied_wherever_its_type_is_used():
    wrong, count = [], 0
    for resource in TABLE:
        package = resource.type.__module__.rpartition(".")[2].replace("_", "/")
        for *parents, field in find_defaults(package, resource.kind):
            tree = {}
            for parent in reversed(parents):
                tree = {parent.json: [tree] if "[]" in parent.type.wrappers else tree}
            tree = json.loads(encode(apply_defaults(decode(resource.type, json.dumps(tree).encode()))))
            for parent in parents:
                tree = tree[parent.json][0] if "[]" in parent.type.wrappers else tree[parent.json]
            default = json.loads(CONSTANTS.get(field.default, field.default))
            is_omitted = not default and field.presence == "scalar-omitempty"
            if tree.get(field.json) != (None if is_omitted else default):
                wrong.append(".".join([resource.kind, *(each.json for each in (*parents, field))]))
            count += 1
    assert wrong == []
    assert count > 400
