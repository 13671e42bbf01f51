"""Checks for protobuf, which comes with the ``etcd`` extra."""

from importlib import import_module

lazy from kube.base.extras import build_pip_install_command


class MissingGrpcDependencyError(ImportError):
    """A package for etcd's gRPC API is not installed. The message has the command that installs it."""

    def __init__(self, module: str) -> None:
        super().__init__(f"etcd's gRPC API needs {module}: {build_pip_install_command(module)}", name=module)


def require_grpc_dependencies() -> None:
    """Raises MissingGrpcDependencyError if protobuf is missing."""
    try:
        import_module("google.protobuf")
    except ImportError:
        raise MissingGrpcDependencyError("protobuf") from None
