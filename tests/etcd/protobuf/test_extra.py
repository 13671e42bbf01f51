"""Without grpcio or protobuf, the error names the command that installs them."""

import sys

import pytest

from kube.etcd.protobuf.extra import MissingGrpcDependencyError, require_grpc_dependencies


@pytest.mark.parametrize(("module", "package"), [("google.protobuf", "protobuf"), ("grpc.aio", "grpcio")])
def test_the_command_is_named(monkeypatch: pytest.MonkeyPatch, module: str, package: str) -> None:
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(
        MissingGrpcDependencyError, match=rf"needs {package}: .*pip install .*grpcio protobuf$"
    ):
        require_grpc_dependencies()
