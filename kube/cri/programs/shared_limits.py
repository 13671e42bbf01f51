"""Applies a container's limits to code that shares the cluster's process: a coroutine, or any program on virtual time.

The rules for files are those of the hook in a process. Both work through Python's audit events, so they keep a test's
result right, but are no sandbox.
"""

import errno
import inspect
import os
import sys
import tempfile
from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from types import FrameType
from typing import Any, Final

import psutil

from kube.cri.interface import ContainerConfig
from kube.cri.programs.hook.limits import WRITE_FLAGS, FileLimits, find_database_file
from kube.cri.programs.output import ProgramOutput
from kube.cri.programs.outside_files import OutsideFiles
from kube.cri.programs.probed_files import list_probed_files
from kube.cri.programs.root_files import RootFiles
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod
from kube.cri.programs.volume_limits import MOUNT_REMEDY, VolumeLimits

_CHANGED_PATHS: Final = frozendict(
    dict.fromkeys(("os.chmod", "os.mkdir", "os.remove", "os.rmdir", "os.truncate", "shutil.rmtree"), (0,))
    | {"os.link": (1,), "os.symlink": (1,), "os.rename": (0, 1)}
)
"""The positions of the paths that each audit event changes."""
_LIST_EVENTS: Final = ("os.listdir", "os.scandir")
_SPAWN_EVENTS: Final = (
    "subprocess.Popen",
    "os.system",
    "os.fork",
    "os.posix_spawn",
    "_posixsubprocess.fork_exec",
)
LIMITED_EVENTS: Final = (
    *_CHANGED_PATHS,
    *_LIST_EVENTS,
    *_SPAWN_EVENTS,
    *("open", "sqlite3.connect", "os.kill", "os.killpg", "builtins.input"),
)

_PASSING_MODULES: Final = (__name__, "kube.sdk.programs.host_clusters", "kube.simulation.")
"""Like the standard library, these only pass on a call."""
_EXEMPT_PACKAGES: Final = ("kube", "kubernetes", "kubernetes_asyncio", "kr8s", "lightkube")
"""These clients copy a kubeconfig's certificates to temporary files. In a container, they would use no kubeconfig."""
_PROCESS_HANDLES: Final = ("subprocess", "multiprocessing", "asyncio", "psutil")
_READ_ONLY_MOUNT: Final = "Read-only file system, because the volume is mounted read-only. Write to another one, such as an emptyDir"
OWN_PROCESS_REMEDY: Final = (
    "To exit, raise SystemExit. To get a process of its own, it needs a module:name rule on real time"
)


class SharedProcessLimits:
    """``container`` has the mounts of ``prepare_mounts``. ``is_function`` means that the rule names a function object."""

    def __init__(
        self,
        pod: ProgramPod,
        program: ContainerProcessOrTask,
        container: ContainerConfig,
        files: OutsideFiles,
        output: ProgramOutput,
        *,
        is_function: bool,
    ) -> None:
        self._pod = pod
        self._program = program
        self._container = container
        self._outside_files = files
        self._is_function = is_function
        self.ids = pod.find_ids(container)
        probed = [] if pod.spec is None else list_probed_files(pod.spec.spec, container.name)
        self._volumes = VolumeLimits(container.mounts, probed)
        self._scratch = self._volumes.list_scratch_directories()
        self._has_reported_scratch = False
        paths = [each.host_path for each in container.mounts]
        self._root = RootFiles(pod, program, paths, files, output, shared=self._scratch)
        if is_function:
            program.resources.callback(files.mark_new_files, program)
        self._foreign_pids: frozenset[int] | None = None
        """The processes that ran before the container started its first one."""

    def on_audit_event(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Raises what the call would raise in a container, or an error with a remedy."""
        if event in _SPAWN_EVENTS:
            self.note_spawn()
            return
        callers = _list_calling_packages()
        if callers[-1] in _EXEMPT_PACKAGES:
            return
        if event in ("os.kill", "os.killpg"):
            if callers[0] not in _PROCESS_HANDLES:  # the code has started that process, or was given it
                self._check_signal(*arguments, is_group=event == "os.killpg")
        elif event == "builtins.input":
            if self._container.stdin and "pdb" not in callers:
                raise EOFError(
                    "the container has no stdin. For that, it needs a module:name rule on real time"
                )
        elif event == "sqlite3.connect":
            self._open_database(arguments[0])
        else:
            self._check_volumes(event, arguments)
            if event in self._file_handlers:
                self._file_handlers[event](*arguments)

    # Files

    @cached_property
    def _files(self) -> FileLimits:
        methods: dict[str, Callable[..., object]] = {
            "describe_files": self._root.describe_files,
            "check_read": self._check_read,
            "record_write": self._record_write,
        }
        return FileLimits(lambda name, *arguments: methods[name](*arguments), 0, self._scratch)

    @cached_property
    def _file_handlers(self) -> dict[str, Callable[..., object]]:
        return self._files.list_handlers()

    def _check_read(self, path: str) -> str:
        if not self._root.is_of_other_container(path) or self._is_of_host(Path(path)):
            return ""
        return self._root.check_read(path)

    def _record_write(self, path: str, is_append: bool) -> None:
        self._root.record_write(path, is_append)
        if str(Path(path).parent) in self._scratch and not self._has_reported_scratch:
            self._has_reported_scratch = True
            self._root.report_missed_volume(
                f"{path} is a file of your machine, and not of the pod's volume. {MOUNT_REMEDY}"
            )

    def _is_of_host(self, path: Path) -> bool:
        """Libraries keep their caches in the shared home directory. A function is a part of the host program, so only
        the files that it creates where an image would have them are its container's.
        """
        if str(path).startswith(os.path.join(os.path.realpath(os.path.expanduser("~")), ".")):  # noqa: PTH111, PTH118  # Path raises if there is no home directory
            return True
        if not self._is_function:
            return False
        is_in_image = path.is_relative_to(Path.cwd()) or path.parent == Path(tempfile.gettempdir()).resolve()
        return not (is_in_image and self._outside_files.is_new(str(path)))

    def _check_volumes(self, event: str, arguments: tuple[Any, ...]) -> None:
        is_change = event in _CHANGED_PATHS or (event == "open" and arguments[2] & WRITE_FLAGS)
        for position in _CHANGED_PATHS.get(event, (0,)):
            given = arguments[position]
            if isinstance(given, str | bytes | os.PathLike):
                path = os.path.normpath(os.fsdecode(given))
                self._volumes.refuse_if_covered(path)
                self._volumes.refuse_mount_path(path, is_change=bool(is_change))
                if is_change and self._volumes.is_read_only(path):
                    raise OSError(errno.EROFS, _READ_ONLY_MOUNT, given)

    def is_database_locked(self, database: Any) -> bool:
        path = find_database_file(database)
        return bool(path) and (
            self._volumes.is_read_only(os.path.normpath(path)) or self._files.is_locked(path)
        )

    def _open_database(self, database: Any) -> None:
        """Virtual time makes such a connection read-only. On the host's loop, no patch can do that."""
        try:
            self._volumes.refuse_mount_path(find_database_file(database), is_change=True)
        except OSError as error:
            raise sys.modules["_sqlite3"].OperationalError(f"unable to open database file: {error}") from None
        self._files.open_database(database)
        name = os.fsdecode(database)
        if not self.is_database_locked(database) or "mode=ro" in name or "immutable=1" in name:
            return
        if self._program.virtual_process is None or not Path(find_database_file(name)).exists():
            raise sys.modules["_sqlite3"].OperationalError(
                f'{name} is on a read-only file system: to read it, open "file:PATH?mode=ro" with uri=True'
            )

    # Signals

    def note_spawn(self) -> None:
        """Call it before the container starts a process."""
        if self._foreign_pids is None:
            self._foreign_pids = frozenset(psutil.pids())

    @property
    def sees_other_containers(self) -> bool:
        spec = self._pod.spec
        return spec is not None and bool(spec.spec.host_pid or spec.spec.share_process_namespace)

    def _check_signal(self, pid: int, number: int, *, is_group: bool) -> None:
        if number == 0 and sys.platform != "win32":
            return
        if pid in (0, -1, os.getpid()) or (is_group and sys.platform != "win32" and pid == os.getpgrp()):
            reason = f"the container shares its process with your whole program. {OWN_PROCESS_REMEDY}"
            raise PermissionError(errno.EPERM, reason)
        is_own = self._foreign_pids is not None and abs(pid) not in self._foreign_pids
        spec = self._pod.spec
        is_visible = spec is not None and spec.spec.host_pid
        if self.sees_other_containers and any(each.pid == pid for each in self._pod.programs.values()):
            is_visible = True
        if not (is_own or is_visible):
            raise ProcessLookupError(errno.ESRCH, "No such process in this container")


def _list_calling_packages() -> list[str]:
    """Returns the packages on the stack, from the innermost one up to the first outside of the standard library.

    The cluster's own code runs in a pod's context too, as when it saves the pod's log. So do the host's log handlers.
    """
    packages = []
    frame: FrameType | None = inspect.currentframe()
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if not module.startswith(_PASSING_MODULES):
            package = module.partition(".")[0]
            if package == "logging" and frame.f_code.co_name == "emit":
                package = "kube"
            packages.append(package)
            if package not in sys.stdlib_module_names:
                break
        frame = frame.f_back
    return packages or [""]
