"""Lists that are always part of their objects have an owner if a client has given them empty."""

import json

import pytest

from kube.api.resources import build_builtin_resource_table
from kube.apiserver.registry.given_lists import (
    ALWAYS_SERIALIZED_LISTS,
    mark_explicit_empty_lists,
    pop_explicit_empty_lists,
)
from kube.client.interface import Patch

ROLE = "rbac.authorization.k8s.io/v1", "Role"


def body(api_version, kind, path, value, **metadata):
    for name in reversed(path):
        value = {name: value}
    data = json.dumps({"metadata": metadata, **value}).encode()
    return mark_explicit_empty_lists(
        build_builtin_resource_table().by_api_version(api_version, kind).objects.decode(data), data
    )


@pytest.mark.parametrize(
    ("kind", "path"),
    [(kind, path) for kind in ALWAYS_SERIALIZED_LISTS for path in ALWAYS_SERIALIZED_LISTS[kind]],
)
def test_each_list_is_found(kind, path):
    given, absent = body(*kind, path, []), body(*kind, path[:-1], {})
    assert pop_explicit_empty_lists(given, ALWAYS_SERIALIZED_LISTS[kind]) == (absent, [path])
    assert pop_explicit_empty_lists(absent, ALWAYS_SERIALIZED_LISTS[kind]) == (absent, [])


async def test_the_last_client_that_set_a_list_is_its_field_manager(api):
    def owners(role):
        return {entry.manager: json.loads(bytes(entry.fields_v1)) for entry in role.metadata.managed_fields}

    name = {"name": "r", "namespace": "default"}
    made = await api.create(body(*ROLE, ("rules",), [], **name), field_manager="a")
    assert owners(made) == {"a": {"f:rules": {}}}
    assert owners(await api.update(body(*ROLE, (), {}, **name), field_manager="b")) == {"a": {"f:rules": {}}}
    assert owners(await api.update(body(*ROLE, ("rules",), [], **name), field_manager="b")) == {
        "b": {"f:rules": {}}
    }
    patch = Patch("application/merge-patch+json", b'{"rules":[]}')
    patched = await api.call("patch", type(made), "r", patch, field_manager="c")
    assert owners(patched) == {"c": {"f:rules": {}}}
    labelled = Patch("application/merge-patch+json", b'{"metadata":{"labels":{"x":"y"}}}')
    patched = await api.call("patch", type(made), "r", labelled, field_manager="d")
    assert owners(patched)["c"] == {"f:rules": {}}
