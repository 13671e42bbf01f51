"""Bodies are decoded to the kind that the URL names. Others get upstream's errors."""

import asyncio
import json

import pytest

from kube.api.protobuf import json_to_protobuf
from kube.api.resources import build_builtin_resource_table
from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.body_limits import MAX_FIELD_NAMES, MAX_OBJECTS_OF_PODS, MAX_VALUES
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apiserver.endpoints.body import MAX_YAML_BYTES_ON_LOOP, BodyReader
from kube.base.wire.protowire import encode_bytes_field

TABLE = build_builtin_resource_table()
PODS = TABLE.get("", "v1", "pods")
POD = PODS
DEPLOYMENT = TABLE.get("apps", "v1", "deployments")
HPA = TABLE.get("autoscaling", "v2", "horizontalpodautoscalers")
EVICTION = PODS.subresource("eviction")

READER = BodyReader(TABLE)
SOUND = b'{"kind":"Pod","apiVersion":"v1","metadata":{"name":"a"}}'


async def read(data, expected=POD, content_type="application/json", validation="", warnings=None):
    return await READER.read_object(
        data, content_type, expected, validation, [] if warnings is None else warnings
    )


@pytest.mark.parametrize(
    ("data", "content_type"),
    [
        (SOUND, "application/json"),
        (SOUND, ""),
        (b'{"metadata":{"name":"a"}}', "application/json"),
        (b'{"kind":"","apiVersion":null,"metadata":{"name":"a"}}', "application/json"),
        (b"kind: Pod\napiVersion: v1\nmetadata:\n  name: a\n", "application/yaml"),
    ],
    ids=["json", "no content type", "kind left out", "empty kind", "yaml"],
)
async def test_valid_bodies_are_decoded(data, content_type):
    pod = await read(data, content_type=content_type)
    assert (pod.kind, pod.api_version, pod.metadata.name) == ("Pod", "v1", "a")


async def test_the_older_version_of_an_eviction_is_read_as_the_newer():
    eviction = await read(
        b'{"kind":"Eviction","apiVersion":"policy/v1beta1","metadata":{"name":"a"}}', EVICTION
    )
    assert (eviction.api_version, eviction.metadata.name) == ("policy/v1", "a")


@pytest.mark.parametrize(
    ("data", "expected", "message"),
    [
        (
            b'{"kind":"Service","apiVersion":"v1"}', POD,
            'Service in version "v1" cannot be handled as a Pod: converting (v1.Service) to (core.Pod): unknown conversion',
        ),
        (
            b'{"kind":"Service","apiVersion":"v1","spec":{"ports":[{"port":80}]}}', DEPLOYMENT,
            'Service in version "v1" cannot be handled as a Deployment: converting (v1.Service) to (apps.Deployment): unknown conversion',
        ),
        (
            b'{"kind":"Pod","apiVersion":"v1","spec":{"volumes":[{"secret":{"optional":"x"}}]}}', POD,
            'Pod in version "v1" cannot be handled as a Pod: json: cannot unmarshal string into Go struct field SecretVolumeSource.spec.volumes.VolumeSource.secret.optional of type bool',
        ),
        (
            b'{"kind":"Frob","apiVersion":"v1"}', POD,
            'Frob in version "v1" cannot be handled as a Pod: no kind "Frob" is registered for version "v1" in scheme "pkg/api/legacyscheme/scheme.go:30"',
        ),
        (
            b'{"kind":"Deployment","apiVersion":"apps/v1beta1"}', DEPLOYMENT,
            'Deployment in version "v1beta1" cannot be handled as a Deployment: no kind "Deployment" is registered for version "apps/v1beta1" in scheme "pkg/api/legacyscheme/scheme.go:30"',
        ),
        (
            b'{"kind":"HorizontalPodAutoscaler","apiVersion":"autoscaling/v1"}', HPA,
            "the API version in the data (autoscaling/v1) does not match the expected API version (autoscaling/v2)",
        ),
    ],
    ids=["other kind", "other group", "field of an embedded struct", "unknown kind", "unknown version", "other version"],
)  # fmt: skip
async def test_a_body_of_another_kind_is_400(data, expected, message):
    with pytest.raises(ApiError) as caught:
        await read(data, expected)
    assert (caught.value.code, caught.value.message) == (400, message)


@pytest.mark.parametrize(
    ("data", "content_type", "start"),
    [
        (b"{", "application/json", "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error:"),
        (b"", "application/json", "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error:"),
        (b'{"kind":{}}', "application/json", "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error: json: cannot unmarshal object into Go struct field .kind of type string"),
        (b"[1]", "application/json", "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error:"),
        (b"a: [", "application/yaml", "the object provided is unrecognized (must be of type Pod): yaml:"),
        (b'{"kind":"Pod","apiVersion":"v1","spec":{"containers":3}}', "application/json", 'Pod in version "v1" cannot be handled as a Pod: json: cannot unmarshal number'),
        (b"[" * 100_000, "application/json", "exceeded max depth"),
        (b"[" * 20_000, "application/yaml", "the object provided is unrecognized"),
    ],
    ids=["cut off", "empty", "kind", "array", "yaml", "type", "depth", "yaml depth"],
)  # fmt: skip
async def test_unreadable_bodies_are_400(data, content_type, start):
    with pytest.raises(ApiError) as caught:
        await read(data, content_type=content_type)
    assert caught.value.code == 400
    assert caught.value.message.startswith(start)


EXTRA = b'{"kind":"Pod","apiVersion":"v1","spec":{"replicas":1,"nodeName":"a","nodeName":"b"}}'
NAMED = ['duplicate field "spec.nodeName"', 'unknown field "spec.replicas"']


@pytest.mark.parametrize("validation", ["", "Warn"])
async def test_unknown_and_repeated_fields_are_warned_of(validation):
    warnings = []
    pod = await read(EXTRA, validation=validation, warnings=warnings)
    assert pod.spec.node_name == "b"
    assert sorted(warnings) == NAMED


async def test_unknown_fields_can_be_ignored():
    warnings = []
    await read(EXTRA, validation="Ignore", warnings=warnings)
    assert warnings == []


@pytest.mark.parametrize(
    ("data", "content_type"),
    [(EXTRA, "application/json"), (b"kind: Pod\napiVersion: v1\nspec:\n  nodeName: a\n  nodeName: b\n", "application/yaml")],
    ids=["json", "yaml"],
)  # fmt: skip
async def test_unknown_fields_can_be_refused(data, content_type):
    with pytest.raises(ApiError) as caught:
        await read(data, content_type=content_type, validation="Strict")
    assert caught.value.code == 400
    assert caught.value.message.startswith(
        'Pod in version "v1" cannot be handled as a Pod: strict decoding error: '
    )
    assert "nodeName" in caught.value.message


@pytest.mark.parametrize("content_type", ["text/plain", "application/merge-patch+json"])
async def test_other_content_types_are_415(content_type):
    with pytest.raises(ApiError) as caught:
        await read(SOUND, content_type=content_type)
    assert caught.value.code == 415


@pytest.mark.parametrize(
    "data",
    [b'{"gracePeriodSeconds":0}', b'{"kind":"DeleteOptions","apiVersion":"v1","gracePeriodSeconds":0}', b'{"kind":"DeleteOptions","apiVersion":"apps/v1","gracePeriodSeconds":0}'],
    ids=["bare", "core", "any group"],
)  # fmt: skip
async def test_delete_options(data):
    options = await READER.read_delete_options(data, "application/json")
    assert options.grace_period_seconds == 0
    assert isinstance(options, DeleteOptions)


@pytest.mark.parametrize(
    ("data", "code", "message"),
    [
        (SOUND, 400, 'no kind "Pod" is registered for version "v1"'),
        (
            b'{"gracePeriodSeconds":"x"}',
            400,
            "json: cannot unmarshal string into Go struct field DeleteOptions.gracePeriodSeconds of type int64",
        ),
        (b'{"propagationPolicy":"X"}', 422, 'DeleteOptions.meta.k8s.io "" is invalid'),
    ],
    ids=["pod", "type", "value"],
)
async def test_invalid_delete_options_are_rejected(data, code, message):
    with pytest.raises(ApiError) as caught:
        await READER.read_delete_options(data, "application/json")
    assert caught.value.code == code
    assert caught.value.message.startswith(message)


async def test_patches_are_passed_on_unchanged():
    patch = await READER.read_patch(b"[", "application/json-patch+json")
    assert (patch.type, patch.data) == ("application/json-patch+json", b"[")


async def test_long_yaml_does_not_hold_up_the_loop():
    turns = 0

    async def turn():
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    others = asyncio.create_task(turn())
    long = (
        b"spec: {nodeSelector: {"
        + b", ".join(b"k%d: v" % each for each in range(MAX_YAML_BYTES_ON_LOOP // 4))
        + b"}}\n"
    )
    found = await READER.read_object(long + b"metadata: {name: a}", "application/yaml", POD, "", [])
    others.cancel()
    assert (found.metadata.name, turns > 0) == ("a", True)
    with pytest.raises(ApiError, match="yaml: line 2"):
        await READER.read_object(long + b"a: [", "application/yaml", POD, "", [])


async def test_a_long_yaml_apply_configuration_is_parsed_off_the_loop():
    long = b"# " + b"x" * MAX_YAML_BYTES_ON_LOOP + b"\na: 1\na: 2"
    patch = await READER.read_patch(long, "application/apply-patch+yaml")
    assert patch.data == b'{"a":2}'
    assert 'key "a" already set in map' in patch.repeated[0]
    with pytest.raises(ApiError, match="error decoding patch"):
        await READER.read_patch(long + b": [", "application/apply-patch+yaml")


@pytest.mark.parametrize(
    "content_type",
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"],
    ids=["json", "yaml", "protobuf"],
)
async def test_a_body_beyond_the_content_limit_is_413(content_type):
    data = {str(number): "" for number in range(MAX_FIELD_NAMES + 1)}
    body = json.dumps({"kind": "ConfigMap", "apiVersion": "v1", "data": data}).encode()
    if "protobuf" in content_type:
        body = json_to_protobuf(body)
    with pytest.raises(ApiError, match="limit is") as caught:
        await read(body, TABLE.get("", "v1", "configmaps"), content_type)
    assert caught.value.code == 413
    with pytest.raises(ApiError, match="limit is"):
        await READER.read_delete_options(body, content_type)


async def test_pods_and_their_templates_have_a_smaller_limit():
    variables = [{"name": "a"}] * (MAX_OBJECTS_OF_PODS + 1)
    spec = {"containers": [{"name": "a", "image": "a" * 10, "env": variables}], "x": "a" * 100_000}
    with pytest.raises(ApiError, match="limit is 15000 JSON objects"):
        await read(json.dumps({"spec": spec}).encode())
    with pytest.raises(ApiError, match="limit is 15000 JSON objects"):
        await read(json.dumps({"spec": {"template": {"spec": spec}}}).encode(), DEPLOYMENT)
    rules = [{"host": "a"}] * (MAX_OBJECTS_OF_PODS + 1)
    ingress = TABLE.get("networking.k8s.io", "v1", "ingresses")
    assert len((await read(json.dumps({"spec": {"rules": rules}}).encode(), ingress)).spec.rules) == len(
        rules
    )


@pytest.mark.parametrize("content_type", ["application/merge-patch+json", "application/apply-patch+yaml"])
async def test_a_patch_beyond_the_content_limit_is_413(content_type):
    body = json.dumps({str(number): "" for number in range(MAX_FIELD_NAMES + 1)}).encode()
    with pytest.raises(ApiError, match="limit is") as caught:
        await READER.read_patch(body, content_type)
    assert caught.value.code == 413


async def test_a_protobuf_body_of_empty_messages_is_413():
    pod = json_to_protobuf(b'{"kind":"Pod","apiVersion":"v1"}')
    empty = encode_bytes_field(2, b"\x12\x00" * (MAX_VALUES + 1))  # containers of a spec
    body = pod.replace(b"\x12\x00", encode_bytes_field(2, empty), 1)
    with pytest.raises(ApiError, match="fields and list items"):
        await read(body, content_type="application/vnd.kubernetes.protobuf")
