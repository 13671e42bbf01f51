"""Checks for grpcio and protobuf, which come with the ``etcd`` extra."""

from importlib import import_module
from typing import Final

SERVER_MODULES: Final = ("google.protobuf",)
"""The packages that the server needs."""
SERVER_AND_CLIENT_MODULES: Final = ("google.protobuf", "grpc.aio")


class MissingGrpcDependencyError(ImportError):
    """A package for etcd's gRPC API is not installed. The message has the command that installs it."""

    def __init__(self, module: str) -> None:
        from kube.base.extras import build_pip_install_command  # noqa: PLC0415  # lazy import: keeps startup fast

        super().__init__(
            f"etcd's gRPC API needs {module}: {build_pip_install_command('grpcio', 'protobuf')}", name=module
        )


def require_grpc_dependencies(modules: tuple[str, ...] = SERVER_AND_CLIENT_MODULES) -> None:
    """Raises MissingGrpcDependencyError if a package is missing."""
    for module in modules:
        try:
            import_module(module)
        except ImportError:
            raise MissingGrpcDependencyError(
                "protobuf" if module.startswith("google") else "grpcio"
            ) from None
