"""Checks for the optional dependencies that only some commands need."""

from kube.cli.errors import CommandError
from kube.etcd.protobuf.extra import SERVER_MODULES, MissingGrpcDependencyError, require_grpc_dependencies


def require_etcd_dependencies(modules: tuple[str, ...] = SERVER_MODULES) -> None:
    """Raises CommandError, with the install command, if the etcd dependencies are missing."""
    try:
        require_grpc_dependencies(modules)
    except MissingGrpcDependencyError as error:
        raise CommandError(str(error)) from None
