"""The tables of etcd's gRPC API, and the classes that are generated from them."""

from pathlib import Path

import pytest

pytest.importorskip("google.protobuf")

from google.protobuf import descriptor_pb2
from hypothesis import given
from hypothesis import strategies as st

from kube.etcd.protobuf import messages
from kube.etcd.protobuf.descriptors import (
    TABLES,
    get_protobuf_package,
    methods_by_path,
    parse_file_descriptors,
)
from scripts import generate_etcd_messages as generator


def described() -> dict[str, descriptor_pb2.FileDescriptorProto]:
    return parse_file_descriptors("".join((generator.FOLDER / table).read_text() for table in TABLES))


def test_the_committed_files_equal_the_generators_output(capsys: pytest.CaptureFixture[str]) -> None:
    assert generator.main(["--check"]) == 0
    assert capsys.readouterr().out == ""


def test_an_invalid_row_is_refused() -> None:
    with pytest.raises(ValueError, match="invalid table row"):
        parse_file_descriptors("field\tetcdserverpb.Few")


@pytest.mark.parametrize(
    ("path", "requests", "responses"),
    [
        pytest.param("/etcdserverpb.KV/Range", False, False, id="one request, one response"),
        pytest.param("/etcdserverpb.Maintenance/Snapshot", False, True, id="a stream of responses"),
        pytest.param("/etcdserverpb.Watch/Watch", True, True, id="streams both ways"),
        pytest.param("/v3electionpb.Election/Observe", False, True, id="a service of the second table"),
    ],
)
def test_methods_by_path(path: str, requests: bool, responses: bool) -> None:
    method = methods_by_path()[path]
    assert method.path == path
    assert (method.streams_requests, method.streams_responses) == (requests, responses)


@pytest.mark.parametrize("module", ["kv", "auth", "rpc"])
def test_descriptors_equal_those_of_a_generated_client(module: str) -> None:
    """aetcd's generated code is the oracle: the same messages, numbers, types and oneofs."""
    aetcd = pytest.importorskip("aetcd")
    path = Path(aetcd.__file__).parent / "rpc" / f"{module}_pb2.py"
    theirs = generator.read_descriptor(path)
    ours = described()[theirs.package]
    for file in (theirs, ours):
        file.ClearField("service")
        file.ClearField("dependency")
        file.ClearField("options")
        file.name = ""
        file.enum_type.sort(key=lambda enum: enum.name)
    ours.message_type.sort(key=lambda message: message.name)
    theirs.message_type.sort(key=lambda message: message.name)
    assert [str(each) for each in ours.message_type] == [str(each) for each in theirs.message_type]
    assert list(ours.enum_type) == list(theirs.enum_type)


def test_a_module_without_descriptor_is_refused(tmp_path: Path) -> None:
    (tmp_path / "x.py").write_text("x = 1\n")
    with pytest.raises(ValueError, match="has no descriptor"):
        generator.read_descriptor(tmp_path / "x.py")


@given(st.binary(max_size=20), st.integers(-(2**63), 2**63 - 1), st.booleans())
def test_messages_round_trip_over_the_wire(key: bytes, lease: int, prev_kv: bool) -> None:
    sent = messages.TxnRequest(success=[{"request_put": {"key": key, "lease": lease, "prev_kv": prev_kv}}])
    came = messages.TxnRequest.FromString(sent.SerializeToString())
    assert came == sent
    op = came.success[0]
    assert op.WhichOneof("request") == "request_put"
    assert (op.request_put.key, op.request_put.lease, op.request_put.prev_kv) == (key, lease, prev_kv)


def test_messages_encode_to_known_bytes() -> None:
    """A put of k = v. According to etcd's documentation, the key is field 1 and the value field 2."""
    assert messages.PutRequest(key=b"k", value=b"v").SerializeToString() == b"\x0a\x01k\x12\x01v"


def test_the_classes_are_not_in_the_default_pool() -> None:
    """Another package in the same process may register etcd's messages there."""
    from google.protobuf import descriptor_pool

    assert messages.PutRequest.DESCRIPTOR.file.pool is not descriptor_pool.Default()


@pytest.mark.parametrize(
    ("name", "package"),
    [
        pytest.param("mvccpb.KeyValue", "mvccpb", id="a message"),
        pytest.param("etcdserverpb.RangeRequest.SortOrder", "etcdserverpb", id="an enum in one"),
        pytest.param("grpc.health.v1.HealthCheckRequest", "grpc.health.v1", id="a package of packages"),
    ],
)
def test_the_protobuf_package_of_a_name_is_found(name: str, package: str) -> None:
    assert get_protobuf_package(name) == package
