"""Checks for the optional dependencies that only some commands need."""

from kube.cli.errors import CommandError
from kube.etcd.protobuf.extra import MissingGrpcDependencyError, require_grpc_dependencies


def require_etcd_dependencies() -> None:
    """Raises CommandError, with the install command, if the etcd dependencies are missing."""
    try:
        require_grpc_dependencies()
    except MissingGrpcDependencyError as error:
        raise CommandError(str(error)) from None
