"""Checks for the optional dependencies that only some commands need."""

from kube.cli.errors import CommandError
from kube.etcd.protobuf.extra import SERVER_MODULES, MissingExtraError, require_etcd_extra


def require_etcd_dependencies(modules: tuple[str, ...] = SERVER_MODULES) -> None:
    """Raises CommandError, with the install command, if the etcd dependencies are missing."""
    try:
        require_etcd_extra(modules)
    except MissingExtraError as error:
        raise CommandError(str(error)) from None
