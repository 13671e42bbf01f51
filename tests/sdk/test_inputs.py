"""The client takes what kubectl and Python take."""

import io
import sys
import tempfile

import pytest
from msgspec.structs import replace

import kube
from kube import ApiError, Cluster
from kube.api.resources import ResourceTable, build_builtin_resource_table
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.struct import ApiStruct, always, shared
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import SystemClock
from kube.client.kubeconfig.connection import Connection, ExecConfig
from kube.client.kubeconfig.exec_credential import ExecPlugin
from kube.sdk.sources import read_objects
from tests.sdk.contract.world import manifest

TEXT = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
VERSION = "client.authentication.k8s.io/v1"


@pytest.fixture
async def cluster():
    async with kube.Cluster(nodes=0, controllers=(), scheduler=False, listen=("127.0.0.1", 0)) as running:
        yield running


@pytest.mark.parametrize(
    "opened", [tempfile.NamedTemporaryFile, tempfile.SpooledTemporaryFile, tempfile.TemporaryFile, io.BytesIO]
)
async def test_an_open_file_is_applied_unless_it_is_at_its_end(cluster, opened):
    with opened() as file:
        file.write(TEXT.encode())
        with pytest.raises(kube.ApiError, match=r"call its seek\(0\) first"):
            await cluster.client.apply(file)
        file.seek(0)
        assert repr(await cluster.client.apply(file)) == "(<ConfigMap default/a>,)"


async def credential_of(output):
    config = ExecConfig(command=sys.executable, api_version=VERSION, args=("-c", f"print({output!r})"))
    return await ExecPlugin(Connection(server="https://127.0.0.1"), config, SystemClock()).get_credential()


@pytest.mark.parametrize(
    "output",
    [
        f"apiVersion: {VERSION}\nkind: ExecCredential\nstatus:\n  token: t\n  expirationTimestamp: 2100-01-01T00:00:00Z",
        f"---\napiVersion: {VERSION}\nkind: ExecCredential\nspec:\nstatus: {{token: t, clientKeyData: ~}}",
        f'{{"apiVersion": "{VERSION}", "kind": "ExecCredential", "status": {{"token": "t", "clientKeyData": null}}}}',
    ],
    ids=["YAML", "YAML with null", "JSON with null"],
)
async def test_an_exec_plugin_may_print_yaml_and_null(output):
    assert (await credential_of(output)).token == "t"


@pytest.mark.parametrize("output", ["", "null", "a: [", "please log in"])
async def test_other_output_of_an_exec_plugin_is_an_error(output):
    with pytest.raises(kube.KubeconfigError, match="decoding stdout"):
        await credential_of(output)


class OldConfigMap(ApiStruct, frozen=True, kw_only=True, rename="camel"):
    """ConfigMap as a release would have it that does not know the field ``immutable``."""

    kind: str = always("ConfigMap")
    api_version: str = always("v1")
    metadata: ObjectMeta = shared(ObjectMeta)


@pytest.fixture
async def older(cluster):
    """A client to which the server is newer: it lacks a field of ConfigMaps, and the kind Lease."""
    rows = [row for row in build_builtin_resource_table() if row.kind != "Lease"]
    old = f"{__name__}:OldConfigMap"
    table = ResourceTable(
        replace(row, type_reference=old) if row.kind == "ConfigMap" else row for row in rows
    )
    async with kube.Client.from_kubeconfig(cluster.kubeconfig(), resources=table) as client:
        yield client


@pytest.mark.parametrize("method", ["apply", "create", "create_from_manifest"])
async def test_a_field_of_a_newer_server_is_sent_as_written(cluster, older, method):
    await getattr(older, method)(manifest("v1", "ConfigMap", "a", immutable=True))
    assert (await cluster.client.get("configmap/a")).immutable


async def test_a_field_of_a_newer_server_hides_no_other_error(older):
    await older.create(manifest("v1", "ConfigMap", "a"))
    with pytest.raises(kube.AlreadyExistsError):
        await older.create(manifest("v1", "ConfigMap", "a", immutable=True))


async def test_an_unknown_kind_is_reported_once(older):
    with pytest.raises(kube.ApiError, match="Unheard") as caught:
        await older.apply(manifest("example.com/v1", "Unheard", "a"))
    assert getattr(caught.value, "__notes__", []) == []


async def test_a_field_that_the_server_lacks_too_is_named_before_anything_is_written(cluster, older):
    with pytest.raises(kube.ApiError, match=r'line 8: .*unknown field "immutible"'):
        await older.apply(f"{TEXT}---\n{TEXT.replace('a}', 'b}')}immutible: true\n")
    assert len(await cluster.client.list("configmaps", namespace="default")) == 0


async def test_a_kind_of_a_newer_server_is_discovered(cluster, older):
    await older.apply(manifest("coordination.k8s.io/v1", "Lease", "a", spec={"holderIdentity": "me"}))
    assert (await cluster.client.get("lease/a")).spec.holder_identity == "me"


@pytest.mark.parametrize(
    ("source", "message"),
    [
        (bytearray(b"a: ["), "error parsing the manifest"),
        ("[1]", "this is not a Kubernetes object"),
        (f"{TEXT}kind: ConfigMap\n", '"kind"'),
        (
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "a"}},
            "only create can generate",
        ),
    ],
)
async def test_a_manifest_that_cannot_be_applied_says_why(cluster, source, message):
    with pytest.raises(kube.ApiError, match=message):
        await cluster.client.apply(source)


async def test_a_pattern_applies_the_files_that_it_matches_and_an_empty_directory_is_refused(
    cluster, tmp_path
):
    (tmp_path / "a.txt").write_text(TEXT)
    with pytest.raises(kube.ApiError, match="has no file that ends in"):
        await cluster.client.apply(tmp_path)
    assert repr(await cluster.client.apply(tmp_path / "*.txt")) == "(<ConfigMap default/a>,)"


async def test_an_unknown_field_beside_a_wrong_type_is_an_api_error(older):
    with pytest.raises(kube.ApiError):
        await older.apply(manifest("v1", "Secret", "a", date={}, type=5))


def test_a_value_without_a_json_form_is_named_by_its_field():
    with pytest.raises(kube.ApiError, match="labels"):
        kube.to_dict(ConfigMap(metadata=ObjectMeta(labels={"a": object()})))


async def test_a_dict_may_have_typed_metadata():
    mixed = {"apiVersion": "v1", "kind": "Secret", "metadata": ObjectMeta(name="a")}
    async with Cluster(nodes=0) as cluster:
        assert (await cluster.client.apply(mixed))[0].metadata.name == "a"
        await cluster.client.delete(mixed)
        assert await cluster.client.get("secret/a", missing_ok=True) is None


@pytest.mark.parametrize(
    "text", ["import kube\n", "class Site(CustomResource):\n    size: int\n", '"""A."""\nimport kube']
)
def test_a_python_file_in_place_of_a_manifest_leads_to_kube_crd(tmp_path, text):
    (tmp_path / "sites.py").write_text(text)
    with pytest.raises(ApiError, match=r"is a Python file.*`kube crd .*sites\.py"):
        list(read_objects(tmp_path / "sites.py"))
