"""The ``--kubernetes-version`` option."""

from typing import Final

import click

from kube.base.version import KUBERNETES_VERSIONS, minor_version


def _validate_version(_: click.Context, __: click.Parameter, text: str | None) -> str | None:
    try:
        return None if text is None else minor_version(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


kubernetes_version_option: Final = click.option(
    "--kubernetes-version",
    metavar="VERSION",
    callback=_validate_version,
    help=f"The version of the API, {KUBERNETES_VERSIONS[0]} to {KUBERNETES_VERSIONS[-1]}.  "
    f"[default: {KUBERNETES_VERSIONS[-1]}]",
)
