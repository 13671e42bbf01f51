"""Runs the installed Postgres and Redis as their official images would. ``image_scripts`` has their entry points."""

import os
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from kube.base.process.interpreter import can_start_python, require_python

_DIRECTORY: Final = Path(__file__).with_name("image_scripts")
_OWN_OPTIONS: Final = frozenset({"--bind", "--port", "--protected-mode", "-D", "-h", "-p"})
"""A rule with one of these sets the server up by itself."""


class OfficialImage(NamedTuple):
    command: tuple[str, ...]
    environment: dict[str, str]
    working_dir: str = ""


def find_official_image(command: Sequence[str]) -> OfficialImage | None:
    """Takes a rule's command, such as ``redis-server`` or ``postgres -c fsync=off``."""
    if os.name == "nt" or not _OWN_OPTIONS.isdisjoint(command):
        return None
    name, *options = command or ("",)
    if options and not options[0].startswith("-"):  # a configuration file
        return None
    search_path = os.environ.get("PATH", os.defpath)
    if name == "postgres":
        script = str(_DIRECTORY / "postgres.sh")
        python = require_python() if can_start_python() else "python3"
        # With these, psql and pg_isready in probes find the server's socket.
        variables = {"PGHOST": "/tmp", "PGPORT": "$(POD_PORT_5432)", "KUBE_PYTHON": python}  # noqa: S108  # the pod's own
        return OfficialImage(("sh", script, "-h", "$(POD_HOST)", *options), variables)
    if name == "redis-server":
        # The script comes first in PATH, because many pods have the command redis-server.
        variables = {
            "PATH": f"{_DIRECTORY / 'bin'}{os.pathsep}{search_path}",
            "KUBE_REDIS_HOST": "$(POD_HOST)",
            "KUBE_REDIS_PORT": "$(POD_PORT_6379)",
        }
        return OfficialImage((str(_DIRECTORY / "bin" / name), *options), variables, "/data")
    return None


def select_rule_variables(of_rule: Mapping[str, str], of_pod: Collection[str]) -> Mapping[str, str]:
    """The image postgres also runs clients. If a pod names their server, the rule must not replace that."""
    if "KUBE_PYTHON" in of_rule and "PGHOST" in of_pod:
        return {name: value for name, value in of_rule.items() if name not in ("PGHOST", "PGPORT")}
    return of_rule
