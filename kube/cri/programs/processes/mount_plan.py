"""Decides which of a container's volumes the ``launcher`` mounts at their paths, and explains the others."""

import os
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.cri.interface import ContainerConfig, Mount, RuntimeServiceError
from kube.cri.programs.mount_paths import select_code_paths
from kube.cri.programs.processes import launcher
from kube.cri.programs.processes.api_access import build_launcher_command
from kube.cri.programs.rule_mounts import find_host_path, fit_rule_mounts, is_within, list_rule_mounts
from kube.cri.programs.rules import ImageRule

_KERNEL_DIRS: Final = ("/dev", "/proc", "/sys")
_TEMPORARY_DIR: Final = "/tmp"  # noqa: S108  # only compared with mount paths
_MOUNT_OVER: Final = "list the path in the rule's mountOver to mount it anyway"


def list_volumes(container: ContainerConfig) -> list[Mount]:
    """Leaves out what every container has: its service account, and the file for its termination message."""
    message = f"{container.name}.{container.attempt}.message"
    return [
        each
        for each in container.mounts
        if each.container_path != launcher.ACCOUNT_PATH and Path(each.host_path).name != message
    ]


class MountPlan:
    """``obstacle`` says why nothing can be mounted, if that is so. Raises OSError."""

    def __init__(self, rule: ImageRule, container: ContainerConfig, obstacle: str) -> None:
        self._rule = rule
        self._mounted: list[Mount] = []
        self._skipped: dict[Mount, str] = {}
        self.sources = (*container.mounts, *list_rule_mounts(rule))
        """All mounts, with their paths on the host."""
        volumes = list_volumes(container)
        wanted = (*volumes, *list_rule_mounts(rule))
        if obstacle:
            self._skipped = {each: obstacle for each in wanted if not _is_in_place(each)}
        elif wanted:
            self._choose_volumes(volumes)
            self._mounted += fit_rule_mounts(rule, self._mounted)
        self.visible = tuple(
            replace(each, host_path=each.container_path)
            if each in wanted and each not in self._skipped
            else each
            for each in self.sources
        )
        """All mounts, with the paths at which the container's processes find them."""
        self._is_required = bool(self._mounted)
        self._mounted += (each for each in container.mounts if each.container_path == launcher.ACCOUNT_PATH)

    def _choose_volumes(self, volumes: list[Mount]) -> None:
        rule = self._rule
        paths = [each.container_path for each in volumes]
        code_paths = [] if rule.host_image else select_code_paths(rule, paths, os.environ)
        for mount in sorted(volumes, key=lambda each: each.container_path):
            if _is_in_place(mount):
                continue
            if reason := self._find_obstacle(mount, code_paths):
                self._skipped[mount] = reason
            else:
                self._mounted.append(mount)

    def _find_obstacle(self, mount: Mount, code_paths: list[str]) -> str:
        path = mount.container_path
        if find_host_path(path, (*self._mounted, *list_rule_mounts(self._rule))):
            return ""
        real = Path(os.path.realpath(path))
        existing = launcher.find_existing_path(real)
        if real == real.parent:
            return "it would hide all files of this machine"
        if existing != real and not _can_add_entries(existing):
            return f"no mount point can be added to {existing}: use --runtime process"
        if path in self._rule.mount_over:
            return ""
        if existing == real and not real.samefile(mount.host_path):
            return f"this machine has that path, and the pod sees the machine's files there: {_MOUNT_OVER}"
        if path in code_paths:
            return f"the program might load code from there: {_MOUNT_OVER}"
        return ""

    def keep_reachable(self, own_files: Iterable[str]) -> None:
        """A volume over /tmp or /dev/shm would hide the files to which the container's variables lead."""
        elsewhere = [each.host_path for each in self.visible if each.host_path != each.container_path]
        for path in (*own_files, *elsewhere):
            if self._is_required and find_host_path(path, self._mounted) not in (None, path):
                if not Path(path).exists():  # the termination message
                    Path(path).touch()
                self._mounted.append(Mount(path, path))

    def locate(self, path: str) -> str:
        """Returns the host's path for one that the container's processes use."""
        mounted = [each for each in self.sources if each not in self._skipped]
        return find_host_path(path, mounted) or path

    def has_mount_below(self, directory: str) -> bool:
        return any(is_within(each.container_path, directory) for each in self._mounted)

    def prepare_arguments(self) -> list[str]:
        """Creates the mount points inside other volumes, as a container runtime does, and returns the launcher's
        words for the mounts. Raises RuntimeServiceError or OSError.
        """
        if not build_launcher_command():
            return []
        words: list[str] = []
        earlier: list[Mount] = []
        for mount in sorted(map(self._resolve_target, self._mounted), key=lambda each: each.container_path):
            outer = [each for each in earlier if is_within(mount.container_path, each.container_path)]
            if outer:
                _create_mount_point(mount, outer[-1])
            earlier.append(mount)
            words += (mount.host_path, mount.container_path, "ro" if mount.readonly else "rw")
        return words

    def _resolve_target(self, mount: Mount) -> Mount:
        """Follows the host's symlinks, such as /var/run, up to the outermost mount."""
        path = mount.container_path
        outermost = min(each.container_path for each in self._mounted if is_within(path, each.container_path))
        resolved = Path(os.path.realpath(outermost), Path(path).relative_to(outermost))
        return replace(mount, container_path=os.path.normpath(resolved))

    @cached_property
    def closed_dirs(self) -> list[str]:
        """The host's directories in which this user can create files, but the container can't."""
        if not self._is_required:
            return []
        targets = [Path(self._resolve_target(each).container_path) for each in self._mounted]
        account = [Path(os.path.realpath(launcher.ACCOUNT_PATH))]
        covered = [
            each for each, points in launcher.group_missing_paths(targets).items() if points != account
        ]
        paths = [each.container_path for each in self._mounted]
        split = [each for each in self._rule.mounts if not any(is_within(each, path) for path in paths)]
        return [str(each) for each in covered if os.access(each, os.W_OK)] + split

    def build_variables(self, others: Mapping[str, str]) -> dict[str, str]:
        is_default = Path(others.get("TMPDIR") or _TEMPORARY_DIR) == Path(_TEMPORARY_DIR)
        if is_default and _TEMPORARY_DIR in self.closed_dirs:
            return {"TMPDIR": f"{_TEMPORARY_DIR}/{launcher.ORIGINAL_DIR_NAME}"}
        return {}

    def describe_skipped(self) -> Iterator[str]:
        for reason in dict.fromkeys(self._skipped.values()):
            paths = ", ".join(each.container_path for each, why in self._skipped.items() if why == reason)
            yield f"No volume is mounted at {paths}, because {reason}."
        if self._skipped:
            yield "Variables and arguments lead to such a volume, but readOnly and nesting have no effect."


def _is_in_place(mount: Mount) -> bool:
    return mount.host_path == mount.container_path and not mount.readonly


def _can_add_entries(directory: Path) -> bool:
    """The launcher must be able to copy all entries that this user can reach."""
    if not directory.is_dir() or any(map(directory.is_relative_to, _KERNEL_DIRS)):
        return False
    return os.access(directory, os.R_OK) or not os.access(directory, os.X_OK)


def _create_mount_point(mount: Mount, outer: Mount) -> None:
    place = Path(outer.host_path, Path(mount.container_path).relative_to(outer.container_path))
    if not is_within(os.path.realpath(place), os.path.realpath(outer.host_path)):
        raise RuntimeServiceError(
            f"{mount.container_path} leads out of the volume at {outer.container_path}: check its symlinks"
        )
    launcher.create_mount_point(place, mount.host_path)
