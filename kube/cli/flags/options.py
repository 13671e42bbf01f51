"""Flags and settings that several commands share."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, TypeVar

import click
from click.core import ParameterSource

F = TypeVar("F", bound=Callable[..., Any])

RUNTIMES: Final = ("simulated", "process", "oci", "containerd", "auto")
IMAGE_DIRECTORY: Final = Path("~/.local/share/kube-actors/images")
IMAGE_DIR_ENV_VAR: Final = "KUBE_IMAGE_DIR"
SERVER: Final = "kube.server"
"""The key in click's ``ctx.meta`` for the function that starts the component's metrics server, if any."""
output_option: Final = click.option(
    "--output",
    "-o",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Print text for people, or JSON for programs.",
)


def build_log_level_option(default: str) -> Callable[[F], F]:
    """Returns a decorator that adds the ``--log-level`` option."""
    return click.option(
        "--log-level",
        default=default,
        show_default=True,
        type=click.Choice(["debug", "info", "warning", "error"]),
        help="The lowest level that is logged to standard error.",
    )


log_level_option: Final = build_log_level_option("warning")
port_option: Final = click.option(
    "--port",
    type=click.IntRange(0, 65535),
    help="The port of the kubelet's server, through which the API server reaches the pods.  "
    "[default: 10250, or a free one if that is in use]",
)
taint_option: Final = click.option(
    "--taint/--no-taint",
    default=None,
    help="Give simulated nodes the taint kube-actors.dev/simulated=true:NoSchedule.  "
    "[default: on a real Kubernetes that has other nodes]",
)
runtime_option: Final = click.option(
    "--runtime",
    type=click.Choice(RUNTIMES),
    metavar="NAME",
    help="What runs the containers: simulated, process, oci or containerd. auto picks the best one that "
    "works here. Nodes that are not simulated are called real nodes, and need Linux.  [default: simulated, "
    "or process if a program is a host image or a command that isn't Python]",
)


def parse_controller_names(text: str) -> tuple[str, ...]:
    """Parses a list of controller names. Raises BadParameter."""
    chosen = tuple(name.strip() for name in text.split(","))
    if chosen != ("*",):
        from kube.controllers.initializers import INITIALIZERS  # noqa: PLC0415  # lazy import: not needed unless the flag is set
        from kube.controllers.names import select_enabled_controllers  # noqa: PLC0415  # lazy import: not needed unless the flag is set

        try:
            select_enabled_controllers((*INITIALIZERS, "root-ca-certificate-publisher"), chosen)
        except ValueError as error:
            raise click.BadParameter(str(error)) from None
    return chosen


controllers_option: Final = click.option(
    "--controllers",
    default="*",
    show_default=True,
    callback=lambda _, __, text: parse_controller_names(text),
    help="The controllers to run, separated by commas: * for all, NAME for one, -NAME to leave one out.",
)


def image_directory() -> Path:
    """Returns the image directory for the real nodes that a command starts."""
    return Path(os.environ.get(IMAGE_DIR_ENV_VAR) or IMAGE_DIRECTORY).expanduser()


def add_image_registry_options[F: Callable[..., Any]](function: F) -> F:
    """Adds the ``plain_http`` and ``registry_mirrors`` options, whose values match the ``Cluster`` arguments
    of the same names.
    """
    function = click.option(
        "--registry-mirror",
        "registry_mirrors",
        metavar="[REGISTRY=]URL",
        multiple=True,
        callback=lambda _, __, texts: _parse_mirrors(texts),
        help="A mirror to try before REGISTRY, which defaults to docker.io. Can be repeated.",
    )(function)
    return click.option(
        "--plain-http",
        metavar="HOST[:PORT]",
        multiple=True,
        callback=lambda _, __, hosts: _validate_plain_http_hosts(hosts),
        help="A registry without TLS. Can be repeated. Registries on the loopback interface need no such option.",
    )(function)


def _validate_plain_http_hosts(hosts: tuple[str, ...]) -> tuple[str, ...]:
    """Raises BadParameter if a host is invalid."""
    _validate_registry_settings(hosts, {})
    return hosts


def _parse_mirrors(texts: tuple[str, ...]) -> dict[str, list[str]]:
    """Returns the mirrors of each registry. Raises BadParameter."""
    mirrors: dict[str, list[str]] = {}
    for text in texts:
        registry, _, url = text.rpartition("=")
        mirrors.setdefault(registry or "docker.io", []).append(url)
    _validate_registry_settings((), mirrors)
    return mirrors


def _validate_registry_settings(plain_http: tuple[str, ...], mirrors: dict[str, list[str]]) -> None:
    """Raises BadParameter if the registry settings are invalid."""
    if plain_http or mirrors:
        from kube.cri.registries import RegistrySettings  # noqa: PLC0415  # lazy import: these flags are rarely used

        try:
            RegistrySettings.from_options(plain_http, mirrors)
        except ValueError as error:
            raise click.BadParameter(str(error)) from None


def is_flag_set(name: str) -> bool:
    """Returns whether the user set the flag explicitly."""
    source = click.get_current_context().get_parameter_source(name)
    return source not in (None, ParameterSource.DEFAULT)


def detect_shell() -> str:
    """Returns "powershell" on Windows, unless a Unix shell such as Git Bash has set SHELL. Otherwise returns "sh"."""
    return "powershell" if os.name == "nt" and "SHELL" not in os.environ else "sh"
