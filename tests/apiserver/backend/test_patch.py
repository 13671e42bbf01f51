"""Patches of every format, and the errors of those that can't be applied."""

import asyncio

import pytest

from kube.api.types.core_v1 import ConfigMap, Container, Pod, PodSpec
from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.body_limits import MAX_BYTES
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.client.interface import ApiRequest, Patch, RequestOptions

JSON = "application/json-patch+json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"


class Lenient(RegistryStrategy):
    def validate(self, ctx, obj):
        return []

    def validate_update(self, ctx, new, old):
        return []


@pytest.fixture
def patch(server):
    """Patch a config map (or a pod) and return the object."""
    server.install("configmaps")
    server.install("pods", make=Lenient)

    async def do(type_, data, *, plural="configmaps", warnings=None, **options):
        request = ApiRequest(
            verb="patch",
            resource=server.row(plural),
            namespace="default",
            name="a",
            body=Patch(type_, data.encode()),
            options=RequestOptions(**options),
        )
        user = server.client.user
        return (await server.verbs.call(request, user, [] if warnings is None else warnings)).object

    return do


@pytest.fixture
async def made(server, patch):
    body = ConfigMap(
        metadata=ObjectMeta(name="a", labels={"x": "1"}, finalizers=("x/y",)), data={"k": "v", "l": "w"}
    )
    request = ApiRequest(verb="create", resource=server.row("configmaps"), namespace="default", body=body)
    return await server.client.call(request)


@pytest.fixture
async def pod(server, patch):
    containers = (Container(name="c", image="1"), Container(name="d", image="1"))
    body = Pod(metadata=ObjectMeta(name="a"), spec=PodSpec(containers=containers))
    request = ApiRequest(verb="create", resource=server.row("pods"), namespace="default", body=body)
    return await server.client.call(request)


async def refused(awaitable) -> ApiError:
    with pytest.raises(ApiError) as caught:
        await awaitable
    return caught.value


@pytest.mark.parametrize(
    ("type_", "data"),
    [
        (JSON, '[{"op":"replace","path":"/data/k","value":"n"},{"op":"remove","path":"/data/l"}]'),
        (MERGE, '{"data":{"k":"n","l":null}}'),
        (STRATEGIC, '{"data":{"k":"n","l":null}}'),
    ],
    ids=["json", "merge", "strategic"],
)
async def test_each_format_replaces_and_removes_keys(made, patch, type_, data):
    result = await patch(type_, data)
    assert result.data == {"k": "n"}
    assert result.metadata.labels == {"x": "1"}
    assert int(result.metadata.resource_version) > int(made.metadata.resource_version)


async def test_only_a_strategic_patch_merges_lists(pod, patch):
    data = '{"spec":{"containers":[{"name":"d","image":"2"}]}}'
    result = await patch(STRATEGIC, data, plural="pods")
    assert [(each.name, each.image) for each in result.spec.containers] == [("c", "1"), ("d", "2")]
    result = await patch(MERGE, data, plural="pods")
    assert [(each.name, each.image) for each in result.spec.containers] == [("d", "2")]


async def test_a_field_that_a_patch_removes_is_defaulted_again(pod, patch):
    result = await patch(MERGE, '{"spec":{"restartPolicy":null}}', plural="pods")
    assert result.spec.restart_policy == "Always"


async def test_an_empty_patch_writes_nothing(made, patch):
    assert (await patch(MERGE, "{}")) == made


async def test_concurrent_patches_are_all_applied(made, patch):
    await asyncio.gather(*(patch(MERGE, f'{{"data":{{"n{i}":"1"}}}}') for i in range(20)))
    assert len((await patch(MERGE, "{}")).data) == 22


async def test_a_resource_version_in_the_patch_is_a_precondition(made, patch):
    stale = (
        f'{{"metadata":{{"resourceVersion":"{int(made.metadata.resource_version) - 1}"}},"data":{{"k":"n"}}}}'
    )
    error = await refused(patch(MERGE, stale))
    assert error.code == 409
    assert error.message.endswith(
        "the object has been modified; please apply your changes to the latest version and try again"
    )
    exact = f'{{"metadata":{{"resourceVersion":"{made.metadata.resource_version}"}},"data":{{"k":"n"}}}}'
    assert (await patch(MERGE, exact)).data["k"] == "n"


@pytest.mark.parametrize(
    ("type_", "data", "code", "message"),
    [
        (JSON, "[", 400, "invalid JSON patch"),
        (MERGE, "{x", 400, "invalid JSON patch"),
        (STRATEGIC, "{} {}", 400, "invalid JSON patch"),
        (MERGE, '{"a":1e999}', 400, "error decoding patch: json: cannot unmarshal number"),
        (
            JSON,
            '{"op":"add"}',
            400,
            "error decoding patch: json: cannot unmarshal object into Go value of type ",
        ),
        (
            JSON,
            '[{"op":"add","path":1}]',
            400,
            "error decoding patch: json: cannot unmarshal number into Go ",
        ),
        (JSON, '[{"op":"add","path":"/data/k","value":"","x":1}]', 422, ""),
        (JSON, '[{"op":"remove","path":"/data/no"}]', 422, ""),
        (JSON, '[{"op":"test","path":"/data/k","value":"no"}]', 422, ""),
        (MERGE, "[]", 400, "error decoding patch: json: cannot unmarshal array into Go value of type "),
        (MERGE, "null", 400, "Invalid JSON Patch"),
        (STRATEGIC, "[]", 400, "json: cannot unmarshal array into Go value of type map[string]interface {}"),
        (STRATEGIC, '{"nope":1}', 422, ""),
        (
            STRATEGIC,
            '{"data":{"k":1}}',
            422,
            ' "" is invalid: patch: Invalid value: "map[data:map[k:1]]": cannot convert int64 to string',
        ),
        (
            STRATEGIC,
            '{"data":[]}',
            422,
            ' "" is invalid: patch: Invalid value: "map[data:[]]": cannot restore map from slice',
        ),
        (MERGE, '{"data":{"k":1}}', 422, ' "" is invalid: patch: Invalid value: "{'),
        (MERGE, '{"metadata":{"name":"b"}}', 400, "the name of the object (b) does not match the name on"),
    ],
)
async def test_a_malformed_patch_gets_the_status_and_message_of_kubernetes(
    made, patch, type_, data, code, message
):
    error = await refused(patch(type_, data, field_validation="Strict"))
    assert error.code == code
    assert error.message.startswith(message)


@pytest.mark.parametrize(
    ("policy", "why"),
    [
        ("5", "cannot convert int64 to v1.RestartPolicy"),
        ("1.5", "unrecognized type: string"),
        ("true", "unrecognized type: string"),
    ],
)
async def test_a_wrong_type_in_a_strategic_patch_gets_the_converters_message(pod, patch, policy, why):
    error = await refused(patch(STRATEGIC, f'{{"spec":{{"restartPolicy":{policy}}}}}', plural="pods"))
    assert error.message.endswith(f"]]: {why}".replace("]]:", ']]":'))


async def test_a_port_beyond_int32_in_a_strategic_patch_is_rejected(pod, patch):
    probe = '{"spec":{"containers":[{"name":"c","livenessProbe":{"httpGet":{"port":2147483648}}}]}}'
    error = await refused(patch(STRATEGIC, probe, plural="pods"))
    assert error.code == 422
    assert error.message.endswith('": json: cannot unmarshal number 2147483648 into Go value of type int32')


async def test_a_number_beyond_int32_wraps_around_in_a_strategic_patch(pod, patch):
    made = await patch(STRATEGIC, '{"spec":{"priority":4294967301}}', plural="pods")
    assert made.spec.priority == 5
    error = await refused(patch(STRATEGIC, '{"spec":{"priority":1.5}}', plural="pods"))
    assert error.message.endswith('"map[spec:map[priority:1.5]]": cannot convert float64 to int32')


@pytest.mark.parametrize("number", ["1000.0", "1e3"])
async def test_other_patches_keep_the_spelling_of_a_number(pod, patch, number):
    refusal = f"cannot unmarshal number {number} into Go struct field PodSpec.spec.priority of type int32"
    error = await refused(patch(MERGE, f'{{"spec":{{"priority":{number}}}}}', plural="pods"))
    assert error.message.endswith(refusal)
    operation = f'[{{"op":"add","path":"/spec/priority","value":{number}}}]'
    assert (await refused(patch(JSON, operation, plural="pods"))).message.endswith(refusal)


async def test_the_zero_time_of_deletion_is_refused(made, patch):
    error = await refused(patch(MERGE, '{"metadata":{"deletionTimestamp":"0001-01-01T00:00:00Z"}}'))
    assert error.code == 422
    assert "metadata.deletionTimestamp: Invalid value: null: field is immutable" in error.message


async def test_a_refused_result_is_shown_with_unchanged_parts_as_they_were(made, patch):
    error = await refused(patch(MERGE, '{"data":{"b":1}}'))
    shown = error.message.replace("\\", "")
    assert '{"apiVersion":"v1","data":{"b":1,"k":"v","l":"w"},"kind":"ConfigMap","metadata":{"name":' in shown
    assert ',"resourceVersion":"' in shown
    assert '"labels":{"x":"1"},"finalizers":["x/y"]' in shown


async def test_patching_a_missing_object_is_404(patch):
    error = await refused(patch(MERGE, "{}"))
    assert (error.code, error.message) == (404, 'configmaps "a" not found')


async def test_a_json_patch_with_too_many_operations_is_413(made, patch):
    operations = ",".join(['{"op":"test","path":"/data/k","value":"v"}'] * 10_001)
    error = await refused(patch(JSON, f"[{operations}]"))
    assert error.code == 413
    assert "The allowed maximum operations in a JSON patch is 10000, got 10001" in error.message


async def test_a_result_that_is_too_large_is_413(made, patch):
    error = await refused(patch(MERGE, f'{{"data":{{"k":"{"x" * MAX_BYTES}"}}}}'))
    assert (error.code, error.message) == (413, "Request entity too large: limit is 3145728")


async def test_an_unknown_media_type_is_415_and_names_the_accepted_ones(made, patch):
    error = await refused(patch("text/plain", "{}"))
    assert error.code == 415
    assert error.message == (
        "the body of the request was in an unknown format - accepted media types include: "
        "application/json-patch+json, application/merge-patch+json, application/strategic-merge-patch+json,"
        " application/apply-patch+yaml"
    )


async def test_unknown_fields_of_a_json_patch_give_a_warning(made, patch):
    warnings: list[str] = []
    operations = '[{"op":"test","path":"/data/k","value":"v"},{"op":"add","path":"/data/n","value":"","x":1}]'
    await patch(JSON, operations, warnings=warnings)
    assert warnings == ['json patch unknown field "[1].x"']


class TestFieldValidation:
    DATA = '{"data":{"k":"n"},"nope":1,"nope":2}'

    async def test_ignore_accepts_unknown_fields_silently(self, made, patch):
        warnings: list[str] = []
        assert (await patch(MERGE, self.DATA, warnings=warnings, field_validation="Ignore")).data["k"] == "n"
        assert not warnings

    @pytest.mark.parametrize("mode", ["", "Warn"])
    async def test_warn_names_unknown_and_duplicate_fields(self, made, patch, mode):
        warnings: list[str] = []
        assert (await patch(MERGE, self.DATA, warnings=warnings, field_validation=mode)).data["k"] == "n"
        assert warnings == ['duplicate field "nope"', 'unknown field "nope"']

    async def test_strict_rejects_unknown_and_duplicate_fields(self, made, patch):
        error = await refused(patch(MERGE, self.DATA, field_validation="Strict"))
        assert error.code == 422
        assert error.message.endswith('strict decoding error: duplicate field "nope", unknown field "nope"')
        assert [cause.field for cause in error.causes] == ["patch"]

    async def test_a_strategic_patch_is_shown_as_it_came(self, pod, patch):
        data = '{"spec":{"nodeSelector":{"a":"b"},"nodeName":1}}'
        error = await refused(patch(STRATEGIC, data, plural="pods", field_validation="Strict"))
        assert 'Invalid value: "map[spec:map[nodeName:1 nodeSelector:map[a:b]]]"' in error.message


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ('{"kind":"Pod"}', "converting (v1.Pod) to (core.ConfigMap): unknown conversion"),
        ('{"kind":"Thing"}', 'no kind "Thing" is registered for version "v1"'),
        ('{"apiVersion":"v2"}', 'no kind "ConfigMap" is registered for version "v2"'),
    ],
    ids=["known kind", "unknown kind", "unknown version"],
)
async def test_a_patch_cannot_change_the_identity_of_an_object(made, patch, change, why):
    with pytest.raises(ApiError) as refused:
        await patch(MERGE, change)
    assert (refused.value.code, refused.value.reason) == (422, "Invalid")
    assert why in refused.value.message
    for changed in (await patch(STRATEGIC, change), await patch(MERGE, '{"kind":"","apiVersion":null}')):
        assert (changed.kind, changed.api_version) == ("ConfigMap", "v1")


@pytest.mark.parametrize("type_", [MERGE, STRATEGIC])
@pytest.mark.parametrize(
    "data",
    [
        '{"data":{"k":null,"m":"x"}}',
        '{"data":null,"immutable":true}',
        '{"metadata":{"labels":{"y":"2"},"finalizers":null,"odd":1},"odd":1}',
        '{"metadata":{"managedFields":[]},"kind":null}',
        '{"metadata":{"$deleteFromPrimitiveList/finalizers":["x/y"]}}',
        '{"$retainKeys":["metadata"]}',
        '{"metadata":null}',
        '{"data":5}',
        "{}",
    ],
)
async def test_unusual_patches_have_the_same_outcome_on_structs_as_on_json(
    made, patch, type_, data, monkeypatch
):
    async def outcome():
        warnings = []
        try:
            found = await patch(type_, data, warnings=warnings, dry_run=True)
        except ApiError as error:
            return error.message
        return found, warnings

    of_structs = await outcome()
    monkeypatch.setattr("kube.apiserver.backend.patch.TypedPatcher.try_apply", lambda *_: None)
    assert of_structs == await outcome()
