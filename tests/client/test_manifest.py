"""Manifests as users write them."""

import json

import pytest
from memory_api import MemoryApi

from kube.apimachinery.errors import ApiError
from kube.client import manifest
from kube.sdk.client import Client

TWO = """\
# an application
---
apiVersion: v1
kind: ConfigMap
metadata: {name: a, namespace: own}
data:
  text: |
    first
      --- not a separator
--- # the second
apiVersion: apps/v1
kind: Deployment
metadata: {name: b}
spec:
  selector: {matchLabels: {app: b}}
  template: {spec: {containers: [{name: c, image: i, resources: {requests: {cpu: 0.5}}}]}}
---
"""

LIST = '{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p"}}]}'


@pytest.fixture
def api():
    return MemoryApi()


def test_documents_are_separated_and_decoded(api):
    config, deployment = manifest.parse_manifest_objects(TWO, api.resources)
    assert config.data == {"text": "first\n  --- not a separator\n"}
    [container] = deployment.spec.template.spec.containers
    assert container.resources.requests == {"cpu": "500m"}


def settings(name: str) -> str:
    return f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\n"


def as_json(name: str, indent: int | None = None) -> str:
    tree = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}
    return json.dumps(tree, indent=indent)


ITEM = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"


@pytest.mark.parametrize(
    ("text", "names"),
    [
        (LIST, "p"),
        (f"apiVersion: v1\nkind: List\nitems: [{ITEM}]", "a"),
        (f"apiVersion: apps/v1\nkind: List\nitems: [{ITEM}]", "a"),
        ("apiVersion: v1\nkind: ConfigMapList\nitems: [{metadata: {name: a}}, {metadata: {name: b}}]", "ab"),
        (f"apiVersion: v1\nkind: SecretList\nitems: [{ITEM}]", "a"),
        (f"apiVersion: v1\nkind: List\nitems: [{{apiVersion: v1, kind: List, items: [{ITEM}]}}]", "a"),
        ("apiVersion: v1\nkind: List\nitems: []", ""),
        (as_json("a") + as_json("b"), "ab"),
        (as_json("a", 1) + "\n" + as_json("b", 1) + "\n" + as_json("c", 1) + "\n", "abc"),
        (as_json("a") + "null" + as_json("b"), "ab"),
        (as_json("a", 1) + "\n---\n" + as_json("b", 1), "ab"),
        (as_json("a") + "\n---\n" + settings("b"), "ab"),
        (as_json("a") + "\n" + settings("b"), "ab"),
        (settings("a") + "---\n" + as_json("b") + as_json("c"), "abc"),
        (f"{ITEM}\n---\n" + settings("b"), "ab"),
        ('{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"},}', "a"),
        (settings("a") + "---  \t\n" + settings("b"), "ab"),
        (settings("a") + "---# next\n" + settings("b"), "ab"),
        (settings("a") + "...\n---\n" + settings("b"), "ab"),
        ("  apiVersion: v1\n  kind: ConfigMap\n  metadata: {name: a}\n", "a"),
    ],
    ids=[
        "list",
        "yaml list",
        "list of another version",
        "typed list",
        "typed list of something else",
        "list in list",
        "empty list",
        "json back to back",
        "json in lines",
        "null",
        "json, separated",
        "json and yaml",
        "json and yaml, not separated",
        "json back to back behind yaml",
        "flow",
        "comma too many",
        "spaces behind separator",
        "comment behind separator",
        "end of document",
        "indented",
    ],
)
def test_what_kubectl_reads_is_read(api, text, names):
    assert "".join(obj.metadata.name for obj in manifest.parse_manifest_objects(text, api.resources)) == names


MARK = "\ufeff"


@pytest.mark.parametrize(
    "data",
    [
        (MARK + settings("a") + "---\n" + MARK + settings("ü")).encode(),
        (MARK + settings("a") + MARK + "---\n" + settings("ü")).encode(),
        (settings("a") + "---\n" + settings("ü")).replace("\n", "\r\n"),
        (settings("a") + "---\n" + settings("ü")).replace("\n", "\r"),
        (MARK + settings("a") + "---\n" + settings("ü")).encode("utf-16-le"),
        (settings("a") + "---\n" + settings("ü")).encode("utf-16-be"),
        MARK + as_json("a") + "\n" + MARK + as_json("ü"),
    ],
    ids=["marks", "mark before separator", "crlf", "cr", "utf-16", "utf-16 without mark", "marks in json"],
)
def test_a_text_is_read_however_it_was_saved(api, data):
    assert [obj.metadata.name for obj in manifest.parse_manifest_objects(data, api.resources)] == ["a", "ü"]


def test_an_empty_text_has_no_objects(api):
    assert manifest.parse_manifest_objects("---\n# a comment\n---\n", api.resources) == ()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [", "error parsing the manifest: yaml: line"),
        ("a: 1", "apiVersion or kind not set"),
        ("[]", "error decoding the manifest"),
        ("{apiVersion: x/v1, kind: Thing}", 'no matches for kind "Thing" in version "x/v1"'),
        ("{apiVersion: a/b/c, kind: Thing}", "unexpected GroupVersion string"),
        (
            "{apiVersion: v1, kind: Pod, spec: {nodename: x}}",
            'strict decoding error: unknown field "spec.nodename"',
        ),
        ("{apiVersion: v1, kind: Pod, spec: {nodeName: 7}}", "error decoding the manifest"),
        ("{apiVersion: v1, kind: Pod, kind: Pod}", "already"),
        (settings("a") + "--- " + ITEM, "line 4: invalid Yaml document separator: {apiVersion"),
        (
            settings("a") + "data:\n  ca: |\n-----BEGIN",
            "line 6: invalid Yaml document separator: --BEGIN: indent it",
        ),
        (as_json("a") + as_json("b") + "\n---\n" + as_json("c"), "line 2: only JSON may follow JSON values"),
        (as_json("a") + "\n" + as_json("b")[:-1], "line 2: json: Expecting ',' delimiter"),
        (settings("a") + settings("b"), 'line 4: key "apiVersion" already set in map'),
        (settings("a") + settings("b"), 'two objects need a line "---" between them'),
        (settings("a") + "...\n" + settings("b"), "line 5: did not find expected <document start>: two obj"),
        (settings("a") + "---\nkind: Pod\n", "line 5: apiVersion or kind not set"),
        (settings("a") + "---\n\nkind: [\n", "yaml: line 7: "),
        ("apiVersion: v1\nkind: List", "the List has no items"),
        ("{apiVersion: extensions/v1beta1, kind: deployment}", "there is Deployment in apps/v1"),
        (settings("a") + "data: {port: 80}", "of type string: write the value in quotes"),
        (
            '{apiVersion: v1, kind: ConfigMap, immutable: "yes"}',
            "of type bool: write the value without quotes",
        ),
        ("hello", 'line 1: this is not a Kubernetes object: "hello"'),
        ("spec:\n\tcontainers: []", "line 2 is indented with a tab"),
        ("apiVersion:\u00a0v1\nkind: Pod", "line 1 has a no-break space (U+00A0)"),
        ("{apiVersion: v1, kind: Pod, \u00a0spec: {}}", "there is a no-break space (U+00A0) in it"),
        ("```yaml\nkind: Pod\n```", "line 1 is a Markdown code fence"),
        (
            "kind: Pod\nmetadata:\n  name: a: b\n",
            "line 3: mapping values are not allowed in this context: write the value in quotes",
        ),
        ("kind: Pod\u2028metadata: a: b", "line 2: mapping values are not allowed in this context"),
        (settings("a") + "\x1a", "line 4 has U+001A"),
        ((settings("a") + "data: {a: ü}").encode("cp1252"), "line 4: byte 0xFC is not UTF-8"),
        ('{"a":' * 100_000, "exceeded max depth"),
    ],
    ids=[
        "yaml",
        "no kind",
        "list",
        "unknown kind",
        "version",
        "unknown field",
        "wrong type",
        "repeated",
        "text behind separator",
        "text at the margin",
        "yaml after json",
        "unfinished json",
        "no separator",
        "no separator, remedy",
        "end of document",
        "later document",
        "yaml in later document",
        "list without items",
        "kind of another version",
        "number for text",
        "text for truth",
        "scalar",
        "tab",
        "odd space",
        "odd space in a name",
        "markdown",
        "colon in a value",
        "unusual end of a line",
        "control character",
        "code page",
        "deep",
    ],
)
def test_invalid_manifests_are_refused(api, text, message):
    with pytest.raises(ApiError) as refused:
        manifest.parse_manifest_objects(text, api.resources)
    assert message in str(refused.value)
    assert refused.value.code == 400


async def test_objects_are_created_in_order_and_in_their_namespace(api):
    client = Client(api.transport(), resources=api.resources, namespace="given")
    made = await client.create_from_manifest(TWO)
    assert [(obj.kind, obj.metadata.namespace) for obj in made] == [
        ("ConfigMap", "own"),
        ("Deployment", "given"),
    ]


async def test_a_path_stands_for_its_file(api, tmp_path):
    client = Client(api.transport(), resources=api.resources)
    path = tmp_path / "app.yaml"
    path.write_text(settings("a"), encoding="utf-16")
    [made] = await client.create_from_manifest(path)
    assert made.metadata.name == "a"
    path.write_text("kind: Pod")
    with pytest.raises(ApiError, match=r"error decoding .*app.yaml: line 1: apiVersion or kind not set"):
        await client.create_from_manifest(path)


async def test_nothing_is_created_from_an_invalid_text(api):
    client = Client(api.transport(), resources=api.resources)
    with pytest.raises(ApiError):
        await client.create_from_manifest(TWO + "kind: Nothing\n")
    assert api.requests == []


ENV = """\
apiVersion: v1
kind: Pod
spec:
  containers:
  - name: c
    env:
    - {name: A, value: a}
    - {name: B, value: 80}
"""


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (ENV, 8),
        (settings("a") + "---\n# a comment\n" + ENV.replace("value: 80", "valu: b"), 13),
        (settings("a") + "data:\n  a: b\n  c.d: 1\n---\n" + settings("b"), 6),
        ("\n  apiVersion: v1\n  kind: ConfigMap\n  dta: {}\n", 4),
        ("apiVersion: v1\nkind: PodList\nitems:\n- spec: {}\n- metadata: {}\n  spek: {}\n", 6),
        ('{"apiVersion": "v1",\n"kind": "Pod",\n"spec": 1}' + as_json("b"), 3),
    ],
    ids=["item", "later document", "key of a map", "indented", "list", "json"],
)
async def test_a_wrong_field_is_reported_with_its_own_line(api, text, line):
    with pytest.raises(ApiError, match=f"the manifest: line {line}: "):
        manifest.parse_manifest_objects(text, api.resources)
    with pytest.raises(ApiError, match=f"the manifest: line {line}: "):
        await Client(api.transport(), resources=api.resources).apply(text)
