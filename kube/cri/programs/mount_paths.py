"""Finds the mount paths at which a volume would replace a rule's program."""

import os
import sys
import sysconfig
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

from kube.cri.programs.entry_points import build_base_environment, build_entry_point
from kube.cri.programs.rules import ImageRule

_SYSTEM_CODE: Final = (
    *("/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/local/lib"),
    *("/etc/alternatives", "/etc/ld.so.cache", "/etc/ld.so.preload"),
)


def select_hiding_paths(rule: ImageRule, paths: Iterable[str], environment: Mapping[str, str]) -> list[str]:
    """Returns those in a directory of programs or libraries, above one, or above a file that the rule names."""
    variables = {**build_base_environment(rule, environment), **rule.environment}
    code = [*_SYSTEM_CODE, rule.venv, sysconfig.get_path("stdlib"), sysconfig.get_path("purelib")]
    for name in ("PATH", "LD_LIBRARY_PATH"):
        code += variables.get(name, "").split(os.pathsep)
    libraries = [_resolve(each) for each in code if each.startswith("/")]
    words = (Path(rule.directory, each) for each in build_entry_point(rule))
    named = [rule.directory, sys.executable, *variables.get("PYTHONPATH", "").split(os.pathsep)]
    needed = [*libraries, *map(_resolve, named), *map(_resolve, filter(os.path.isfile, words))]

    def hides_code(mount: Path) -> bool:
        return any(map(mount.is_relative_to, libraries)) or any(each.is_relative_to(mount) for each in needed)

    return [each for each in paths if each not in rule.mount_over and hides_code(_resolve(Path("/", each)))]


def select_code_paths(rule: ImageRule, paths: Sequence[str], environment: Mapping[str, str]) -> list[str]:
    """Also returns those where a new file could be imported, because a process outside of a container has all of
    the user's permissions.
    """
    variables = {**environment, **rule.environment}
    places = [rule.directory, variables.get("HOME", ""), sys.prefix, *sys.path]
    places += variables.get("PYTHONPATH", "").split(os.pathsep)
    words = (Path(rule.directory, each) for each in build_entry_point(rule))
    roots = {*map(_resolve, places), *(_resolve(each).parent for each in filter(os.path.isfile, words))}
    roots.discard(Path("/"))
    inside = [each for each in paths if not roots.isdisjoint(_resolve(each).parents)]
    return [*inside, *select_hiding_paths(rule, paths, environment)]


def _resolve(path: str | Path) -> Path:
    return Path(os.path.realpath(path))
