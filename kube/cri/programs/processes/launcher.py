"""Starts a pod's process on Linux, in the state that it would have in a container.

This script mounts the pod's volumes in a new mount namespace, and then execs the program. It creates nothing on the
host: a directory that lacks a mount point is covered with a read-only copy that has one.

Its arguments take three forms, where each MOUNT is a source, a target, and ``ro`` or ``rw``, with outer mounts first:

    run SCRATCH_DIR WORKING_DIR MOUNT... -- PROGRAM ARGUMENT...
    remount PID MOUNT...
    try SCRATCH_DIR
"""

from __future__ import annotations

import ctypes
import os
import signal
import sys
from contextlib import suppress
from functools import cache
from pathlib import Path

TYPE_CHECKING = False  # importing typing would slow down each start
if TYPE_CHECKING:
    from typing import Final

ACCOUNT_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
MARK_VARIABLE: Final = "KUBE_CONTAINER_MARK"
MARK_LIMIT: Final = 10
"""RLIMIT_LOCKS, which Linux has not enforced since 2.4.25. See ``members``."""
ORIGINAL_DIR_NAME: Final = ".kube-host"
"""In the copy of a top-level directory, this entry is the host's directory."""
_START_ERROR_EXIT_CODE: Final = 128
_NEW_MOUNTS, _NEW_USER = 0x0002_0000, 0x1000_0000
_READ_ONLY, _REMOUNT, _BIND, _MOVE, _RECURSIVE = 0x1, 0x20, 0x1000, 0x2000, 0x4000
_UNBINDABLE, _PRIVATE, _SLAVE = 0x2_0000, 0x4_0000, 0x8_0000
_LOCKED_FLAGS: Final = 0x2 | 0x4 | 0x8
"""nosuid, nodev and noexec, which a remount in a user namespace must repeat."""
_DETACH: Final = 2
_MOUNT_SETATTR, _AT_RECURSIVE = 442, 0x8000

_Mounts = dict[Path, tuple[str, bool]]
"""Each target's source, and whether it is read-only."""


def main() -> None:
    try:
        match sys.argv[1:]:
            case "run", scratch, directory, *words:
                end = words.index("--")
                _run(Path(scratch), directory, _parse_mounts(words[:end]), words[end + 1 :])
            case "remount", pid, *words:
                _remount(pid, _parse_mounts(words))
            case "try", scratch:
                _mount_in_new_namespace(Path(scratch), {Path("/", ORIGINAL_DIR_NAME): (scratch, True)})
    except OSError as error:
        sys.stderr.write(f"{error.filename or 'user namespace'}: {error.strerror}\n")
        sys.exit(_START_ERROR_EXIT_CODE)


def _parse_mounts(words: list[str]) -> _Mounts:
    triples = zip(words[::3], words[1::3], words[2::3], strict=True)
    return {Path(target): (source, mode == "ro") for source, target, mode in triples}


def _run(scratch: Path, directory: str, mounts: _Mounts, program: list[str]) -> None:
    _store_mark()
    if list(mounts) == [Path(os.path.realpath(ACCOUNT_PATH))]:
        # Ignore a failed mount, because the program can still authenticate with $KUBECONFIG.
        with suppress(OSError):
            _mount_in_new_namespace(scratch, mounts)
    elif mounts:
        _mount_in_new_namespace(scratch, mounts)
    if directory:
        os.chdir(directory)
    # An ignored signal stays ignored after exec. Python ignores SIGPIPE, and nohup SIGHUP.
    for number in signal.valid_signals():
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    os.execvp(program[0], program)  # noqa: S606  # the user configured this program


def _store_mark() -> None:
    if sys.platform == "linux" and (mark := os.environ.pop(MARK_VARIABLE, "")):
        import resource  # noqa: PLC0415  # Windows lacks this module

        with suppress(ValueError, OSError):  # the hard limit is lower
            resource.setrlimit(MARK_LIMIT, (int(mark), resource.getrlimit(MARK_LIMIT)[1]))


@cache
def _load_libc() -> ctypes.CDLL:
    return ctypes.CDLL(None, use_errno=True)


def _call_libc(name: str, *arguments: object, subject: object = "") -> None:
    """Calls a function of the C library. Raises OSError."""
    if getattr(_load_libc(), name)(*arguments) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), f"{name} {subject}".strip())


def _mount(source: str | Path, target: str | Path, flags: int, kind: bytes = b"") -> None:
    paths = os.fsencode(source), os.fsencode(target)
    _call_libc("mount", *paths, kind, ctypes.c_ulong(flags), None, subject=target)


def _pin(path: str | Path) -> str:
    """Returns a path to the same file that later mounts can't hide. It is valid until exec."""
    return f"/proc/self/fd/{os.open(path, getattr(os, 'O_PATH', 0))}"


def _enter_new_mount_namespace() -> None:
    """Enters a new mount namespace. An unprivileged user needs a new user namespace for that."""
    own = Path("/proc/self").stat()
    user, group = own.st_uid, own.st_gid
    try:
        _call_libc("unshare", _NEW_MOUNTS)
    except PermissionError:
        _call_libc("unshare", _NEW_USER | _NEW_MOUNTS)
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
    _mount("none", "/", _RECURSIVE | _SLAVE)


def _mount_in_new_namespace(scratch: Path, mounts: _Mounts) -> None:
    _enter_new_mount_namespace()
    sources = {target: _pin(source) for target, (source, _) in mounts.items()}
    own = Path("/proc/self/cwd")
    directory, pinned_directory = own.readlink(), _pin(own)
    for parent, targets in group_missing_paths(list(mounts)).items():
        _cover_with_copy(parent, scratch, {each: sources[each] for each in targets})
    for target, (_, is_read_only) in mounts.items():
        _bind(sources[target], target, is_read_only=is_read_only)
    with suppress(OSError):  # a process can have a working directory that it can't reach by its path
        os.chdir(pinned_directory)
        os.chdir(directory)


def find_existing_path(path: Path) -> Path:
    """Returns the path, or its nearest parent that this user can see."""
    return next(filter(os.path.exists, (path, *path.parents)))


def group_missing_paths(targets: list[Path]) -> dict[Path, list[Path]]:
    """Maps the host's directories, outer ones first, to the mount points that they lack."""
    groups: dict[Path, list[Path]] = {}
    mounted = set(targets)
    for target in targets:
        if mounted.isdisjoint(target.parents) and (existing := find_existing_path(target)) != target:
            groups.setdefault(existing, []).append(target)
    return dict(sorted(groups.items()))


def create_mount_point(place: Path, source: str | Path) -> None:
    if Path(source).is_dir():
        place.mkdir(parents=True, exist_ok=True)
    elif not place.exists():
        place.parent.mkdir(parents=True, exist_ok=True)
        place.touch()


def _cover_with_copy(directory: Path, scratch: Path, sources: dict[Path, str]) -> None:
    """The copy is read-only, because a new file in it would be lost."""
    _mount("tmpfs", scratch, 0, b"tmpfs")
    _mount("none", scratch, _UNBINDABLE)  # or the copy could contain itself
    scratch.chmod(0o1777)
    if os.access(directory, os.X_OK):
        _copy_entries(directory, scratch)
    for target, source in sources.items():
        create_mount_point(scratch / target.relative_to(directory), source)
    # Released programs write PID files to the copy of /run that the service account needs.
    if list(sources) != [Path(os.path.realpath(ACCOUNT_PATH))]:
        _mount("none", scratch, _REMOUNT | _BIND | _READ_ONLY)
    _mount("none", scratch, _PRIVATE)
    copy = _pin(scratch)
    _mount(scratch, directory, _MOVE)
    if directory == directory.parent:
        _call_libc("chroot", copy.encode())


def _copy_entries(directory: Path, copy: Path) -> None:
    # The host replaces files such as /etc/resolv.conf and /run/docker.sock, and a bind mount would keep the old one.
    # Further down, files are mounted, because interpreters look for modules beside a symlink's target.
    links_files = len(directory.parents) == 1
    original = copy / ORIGINAL_DIR_NAME
    if links_files:
        original.mkdir()
        _bind(directory, original)
    for entry in os.scandir(directory):
        place = copy / entry.name
        with suppress(FileNotFoundError, FileExistsError, PermissionError):  # it is gone, or out of reach
            if entry.is_symlink():
                place.symlink_to(Path(entry).readlink())
            elif links_files and not entry.is_dir():
                place.symlink_to(f"{ORIGINAL_DIR_NAME}/{entry.name}")
            else:
                create_mount_point(place, entry.path)
                _bind(entry.path, place)


def _bind(source: str | Path, target: Path, *, is_read_only: bool = False) -> None:
    _mount(source, target, _BIND | _RECURSIVE)
    if sys.platform == "linux" and is_read_only:
        _mount("none", target, _REMOUNT | _BIND | _READ_ONLY | os.statvfs(target).f_flag & _LOCKED_FLAGS)
        # A hostPath may contain a copy, whose entries are mounts of their own.
        attributes = (ctypes.c_uint64 * 4)(_READ_ONLY)
        size = ctypes.c_size_t(ctypes.sizeof(attributes))
        with suppress(OSError):  # before Linux 5.12
            _call_libc("syscall", _MOUNT_SETATTR, -1, bytes(target), _AT_RECURSIVE, attributes, size)


def _remount(pid: str, mounts: _Mounts) -> None:
    """Replaces the mounts of a running process whose sources have been created again."""
    if Path(f"/proc/{pid}/ns/mnt").samefile("/proc/self/ns/mnt"):
        return
    current = {source: Path(source).stat() for source, _ in mounts.values()}
    for kind in ("user", "mnt"):
        namespace = Path(f"/proc/{pid}/ns/{kind}")
        if not namespace.samefile(f"/proc/self/ns/{kind}"):
            _call_libc("setns", os.open(namespace, os.O_RDONLY), 0)
    for target, (source, is_read_only) in mounts.items():
        if os.path.samestat(current[source], target.stat()):
            continue
        if not os.path.samestat(current[source], Path(source).stat()):
            sys.exit(f"another mount hides {source}")
        with suppress(OSError):  # an inner mount has gone with the outer one
            _call_libc("umount2", bytes(target), _DETACH)
        _bind(source, target, is_read_only=is_read_only)


if __name__ == "__main__":
    main()
