"""Without protobuf, the error names the command that installs it."""

import sys

import pytest

from kube.etcd.protobuf.extra import MissingGrpcDependencyError, require_grpc_dependencies


def test_a_missing_protobuf_names_the_install_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "google.protobuf", None)
    with pytest.raises(MissingGrpcDependencyError, match=r"needs protobuf: .*pip install .*protobuf$"):
        require_grpc_dependencies()
