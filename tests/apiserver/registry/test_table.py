"""Every resource is served, with the verbs and subresources of its row."""

import pytest

from kube.api.resources import BUILTIN, build_builtin_resource_table
from kube.apiserver.registry.rest import HANDLER_METHOD_BY_VERB, Registry
from kube.apiserver.registry.table import install_all_resources


class Reviews:
    async def create(self, ctx, name, obj, validate):
        raise AssertionError


REVIEWS = {
    (row.group, row.plural): Reviews()
    for row in BUILTIN
    if not row.stored and row.group in ("authentication.k8s.io", "authorization.k8s.io")
}


@pytest.fixture
def registry(factory):
    registry = Registry(build_builtin_resource_table({"api/all": True}))
    install_all_resources(registry, factory.storage, reviews=REVIEWS)
    return registry


def test_every_resource_has_the_methods_of_its_verbs(registry):
    for row in registry.table:
        rest = registry.find_handlers(row).rest
        for verb in row.verbs:
            assert hasattr(rest, HANDLER_METHOD_BY_VERB.get(verb, verb)), (row.gvr, verb)


def test_every_subresource_is_served_but_for_tokens(registry):
    missing = set()
    for row in registry.table:
        served = registry.find_handlers(row).subresources
        for sub in row.subresources:
            if sub.name not in served:
                missing.add((row.plural, sub.name))
                continue
            for verb in sub.verbs:
                method = (
                    "connect"
                    if sub.is_connect_subresource or sub.options
                    else HANDLER_METHOD_BY_VERB.get(verb, verb)
                )
                assert hasattr(served[sub.name], method), (row.gvr, sub.name, verb)
    assert missing == {("serviceaccounts", "token")}


def test_versions_of_one_storage_share_a_store(registry):
    table = registry.table
    for group, version, plural in (
        ("autoscaling", "v1", "horizontalpodautoscalers"),
        ("events.k8s.io", "v1", "events"),
    ):
        row = table.get(group, version, plural)
        assert registry.find_handlers(row) is registry.find_handlers(table.storage_resource_for(row))


def test_a_review_without_a_handler_is_an_error(factory):
    reviews = {name: rest for name, rest in REVIEWS.items() if name[1] != "tokenreviews"}
    with pytest.raises(LookupError, match=r"tokenreviews\.authentication\.k8s\.io v1 is not served"):
        install_all_resources(Registry(build_builtin_resource_table()), factory.storage, reviews=reviews)
