"""Finds the mount paths at which a volume would replace a rule's program, or hide what it needs."""

import os
import shutil
import sys
import sysconfig
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from kube.cri.interface import ContainerConfig, Mount
from kube.cri.programs.entry_points import build_base_environment, build_entry_point, get_python
from kube.cri.programs.rule_mounts import build_read_only_mount, find_host_path
from kube.cri.programs.rules import ImageRule

_SYSTEM_CODE: Final = (
    *("/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/usr/local/lib"),
    *("/etc/alternatives", "/etc/ld.so.cache", "/etc/ld.so.preload"),
)
_KERNEL_FILES: Final = ("/dev/null", "/proc/self", "/sys/kernel")
SCRIPT_SUFFIXES: Final = (".py", ".sh", ".js", ".mjs", ".rb", ".pl", ".jar")


def list_temporary_dirs() -> list[Path]:
    return [_resolve(each) for each in ("/tmp", "/var/tmp", "/dev/shm", tempfile.gettempdir())]  # noqa: S108  # only compared with mount paths


def list_needed_paths(
    rule: ImageRule, container: ContainerConfig, environment: Mapping[str, str]
) -> dict[Path, str]:
    """Maps what a process can't run without to its description. No volume may hide these paths."""
    variables = {**build_base_environment(rule, environment), **rule.environment}
    python = [sys.executable, get_python(rule), sysconfig.get_path("stdlib"), sysconfig.get_path("purelib")]
    python += (__file__, *filter(None, variables.get("PYTHONPATH", "").split(os.pathsep)))
    groups = {
        "the system's programs and libraries": (*_SYSTEM_CODE, *_KERNEL_FILES),
        "Python": python,
        "the program": _find_program_files(rule, container, variables.get("PATH")),
        "the working directory": (rule.directory,),
    }
    needed = {}
    for description, paths in groups.items():
        for path in map(Path, paths):
            needed[_resolve(path)] = description
            if path.is_symlink():
                needed[_resolve(path.parent) / path.name] = description
    return needed


def list_files_below_temporary_volumes(
    rule: ImageRule, container: ContainerConfig, environment: Mapping[str, str]
) -> list[Mount]:
    """Returns read-only mounts that keep a program in /tmp reachable although the pod has a volume there."""
    own = {*rule.mounts, *(each.container_path for each in container.mounts)}
    covered = {_resolve(each) for each in own}.intersection(list_temporary_dirs())
    if not covered:
        return []
    entries = {
        str(folder / path.relative_to(folder).parts[0])
        for path in list_needed_paths(rule, container, environment)
        for folder in covered.intersection(path.parents)
    }
    return [build_read_only_mount(each, each) for each in sorted(entries - own) if Path(each).exists()]


def has_files(path: str) -> bool:
    """Returns whether this machine has a file at the path, or a directory that is not known to be empty."""
    try:
        with os.scandir(path) as entries:
            return next(entries, None) is not None
    except OSError:
        return os.path.exists(path)  # noqa: PTH110  # os.path.exists never raises


def _find_program_files(
    rule: ImageRule, container: ContainerConfig, search_path: str | None
) -> Iterator[str]:
    """Yields the executable, its interpreter and its scripts, unless a volume provides them."""
    words = build_entry_point(rule)
    if rule.host_image:
        words = [*(container.command or words), *container.args]
    for index, word in enumerate(words):
        path = os.path.join(rule.directory, word)  # noqa: PTH118  # most words are no paths
        if index == 0:
            path = shutil.which(word, path=search_path) or path
        elif not word.endswith(SCRIPT_SUFFIXES):
            continue
        in_volume = find_host_path(path, container.mounts)
        if not (in_volume and os.path.exists(in_volume)):  # noqa: PTH110  # os.path.exists never raises
            with suppress(OSError, ValueError):
                if Path(path).is_file():
                    yield path
                    with Path(path).open(errors="replace") as file:
                        yield from file.readline(256).split()[:1] if file.read(2) == "#!" else ()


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
        if mount in list_temporary_dirs():  # see list_files_below_temporary_volumes
            return mount in needed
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
