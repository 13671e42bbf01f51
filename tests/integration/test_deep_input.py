"""Deep input gets the same answer, whether or not this Python's stack could hold it."""

import pytest

from kube import ApiError, Cluster
from kube.apimachinery.json.body_limits import enforce_limits_after_patch
from kube.client.documents import DocumentError, parse_manifest_documents
from kube.controllers.kwok.go_template import TemplateError, render
from kube.cri.images.documents import ImageError, parse_image_configuration

TOO_DEEP = [421, 700, 3000, 100_000]


def nested(depth):
    tree = 1
    for _ in range(depth):
        tree = {"a": tree}
    return tree


def nested_json(depth):
    return b'{"a":' * depth + b"1" + b"}" * depth


def revision(name, depth):
    kind = {"apiVersion": "apps/v1", "kind": "ControllerRevision"}
    return kind | {"metadata": {"name": name}, "revision": 1, "data": nested(depth)}


async def test_every_write_of_the_client_refuses_a_deep_object():
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await client.create(revision("a", 399))
        for depth in TOO_DEEP:
            for write in (client.create, client.update, client.apply):
                with pytest.raises(ApiError, match="exceeded max depth"):
                    await write(revision("a", depth))
            for patch in (nested(depth), nested_json(depth)):
                with pytest.raises(ApiError, match="exceeded max depth"):
                    await client.patch("ControllerRevision", "a", patch)


@pytest.mark.parametrize("depth", TOO_DEEP)
def test_deep_files_are_refused(depth):
    with pytest.raises(DocumentError, match="exceeded max depth"):
        list(parse_manifest_documents(nested_json(depth)))
    with pytest.raises(ImageError, match="exceeded max depth"):
        parse_image_configuration(nested_json(depth))


def test_brackets_in_strings_do_not_count():
    assert (
        len(list(parse_manifest_documents(b'{"a":"\\"' + b"[" * 500 + b'","":%s}' % nested_json(419)))) == 1
    )


def test_a_patch_may_not_deepen_an_object_by_moving_its_parts():
    before = b'{"a":%s,"b":%s}' % (nested_json(300), nested_json(300))
    with pytest.raises(ApiError, match="exceeded max depth"):
        enforce_limits_after_patch(nested_json(600), before)


@pytest.mark.parametrize(
    "template",
    [
        lambda n: "{{if 1}}" * n + "{{" + "(or " * 100 + "1" + ")" * 100 + "}}" + "{{end}}" * n,
        lambda n: "{{if 0}}" + "{{else if 0}}" * (n - 2) + "{{else}}1{{end}}",
        lambda n: "{{" + "(" * n + "1" + ")" * n + "}}",
        lambda n: "{{1" + " | or" * n + "}}",
    ],
    ids=["blocks", "else", "parentheses", "pipes"],
)
def test_a_template_has_up_to_100_levels(template):
    assert render(template(100) * 2, {}, {}) == "11"
    with pytest.raises(TemplateError, match="nested too deeply"):
        render(template(101), {}, {})
