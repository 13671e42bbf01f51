"""Starts a pod's process on Linux, in the state that it would have in a container.

This script mounts the pod's volumes in a new mount namespace, and then execs the program. It creates nothing on the
host: a directory that lacks a mount point is covered with a read-only copy that has one.

Its arguments take four forms. Each MOUNT is a source, a target and a mode, with outer mounts first. The mode is
``ro`` or ``rw`` for a volume, and ``own-ro`` or ``own-rw`` for the user's files.

    run SCRATCH_DIR WORKING_DIR MOUNT... -- PROGRAM ARGUMENT...
    join PID SCRATCH_DIR WORKING_DIR MOUNT... -- PROGRAM ARGUMENT...
    remount PID MOUNT...
    try SCRATCH_DIR
"""

import ctypes
import errno
import os
import signal
import sys
import time
from contextlib import suppress
from functools import cache
from pathlib import Path
lazy from typing import Final

TYPE_CHECKING = False  # importing typing would slow down each start

ACCOUNT_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
MARK_VARIABLE: Final = "KUBE_CONTAINER_MARK"
MARK_LIMIT: Final = 10
"""RLIMIT_LOCKS, which Linux has not enforced since 2.4.25. See ``members``."""
TOOLS_VARIABLE: Final = "KUBE_PROCESS_TOOLS"
"""The directory that ``process_tools`` has prepared."""
PRIVATE_DIR: Final = "/run"
"""Its copy is writable, for PID files. They end with the container."""
_ORIGINAL_DIR_NAME: Final = ".kube-host"
"""In the copy of a top-level directory, this entry is the host's directory."""
_START_ERROR_EXIT_CODE: Final = 128
_NEW_MOUNTS, _NEW_USER = 0x0002_0000, 0x1000_0000
_READ_ONLY, _REMOUNT, _BIND, _MOVE, _RECURSIVE = 0x1, 0x20, 0x1000, 0x2000, 0x4000
_UNBINDABLE, _PRIVATE, _SLAVE = 0x2_0000, 0x4_0000, 0x8_0000
_LOCKED_FLAGS: Final = 0x2 | 0x4 | 0x8
"""nosuid, nodev and noexec, which a remount in a user namespace must repeat."""
_DETACH: Final = 2
_MOUNT_SETATTR, _AT_RECURSIVE = 442, 0x8000

_CAUSES: Final = frozendict(
    {
        ("unshare", errno.EPERM): "a seccomp filter, a security module or a chroot forbids namespaces",
        ("unshare", errno.EINVAL): "this kernel has no user namespaces",
        ("unshare", errno.ENOSPC): "raise the sysctls user.max_user_namespaces and user.max_mnt_namespaces",
        ("unshare", errno.EUSERS): "user namespaces are nested too deeply",
        ("mount", errno.EPERM): "a seccomp filter or a security module forbids mounts",
        ("mount", errno.EACCES): "a security module forbids mounts, or you can't enter that directory",
        ("mount", errno.EINVAL): "the root is no mount point, as in a chroot, or the source is unbindable",
        ("mount", errno.ENODEV): "this kernel has no tmpfs",
        ("mount", errno.ENOSPC): "create the missing mount point, or raise the sysctl fs.mount-max",
        (
            "mount",
            errno.ENOTDIR,
        ): "one of the volume and its mount point is a file, and the other a directory",
    }
)
"""Explains the errors of unshare(2) and mount(2) whose own message is misleading."""

_Mounts = dict[Path, tuple[str, str]]
"""Each target's source and mode."""


def main() -> None:
    try:
        match sys.argv[1:]:
            case "run", *words:
                _run("", *words)
            case "join", *words:
                _run(*words)
            case "remount", pid, *words:
                _remount(pid, _parse_mounts(words))
            case "try", scratch:
                _mount_in_new_namespace(Path(scratch), {Path("/", _ORIGINAL_DIR_NAME): (scratch, "ro")})
    except OSError as error:
        sys.stderr.write(f"{error.filename or 'user namespace'}: {error.strerror}\n")
        sys.exit(_START_ERROR_EXIT_CODE)


def _parse_mounts(words: list[str]) -> _Mounts:
    triples = zip(words[::3], words[1::3], words[2::3], strict=True)
    return {Path(target): (source, mode) for source, target, mode in triples}


def _run(main_pid: str, scratch: str, directory: str, *words: str) -> None:
    end = words.index("--")
    mounts, program = _parse_mounts(list(words[:end])), words[end + 1 :]
    _store_mark()
    if mounts and not (main_pid and _join_container(main_pid)):
        try:
            _mount_in_new_namespace(Path(scratch), mounts)
        except OSError:
            # Without its service account, the program can still authenticate with $KUBECONFIG.
            if list(mounts) != [Path(os.path.realpath(ACCOUNT_PATH))]:
                raise
    if directory:
        os.chdir(directory)
    # An ignored signal stays ignored after exec. Python ignores SIGPIPE, and nohup SIGHUP.
    for number in signal.valid_signals():
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    try:
        os.execvp(program[0], program)  # noqa: S606  # the user configured this program
    except OSError as error:
        raise OSError(error.errno, error.strerror, program[0]) from None


def _join_container(pid: str) -> bool:
    """Returns False if the container's first process is gone, or forbids access to its namespaces."""
    try:
        while _is_starting(pid):  # a postStart hook can overtake the launcher of its container
            time.sleep(0.002)
        directory = Path("/proc/self/cwd").readlink()
        _enter_namespaces_of(pid)
    except OSError:
        return False
    with suppress(OSError):
        os.chdir(f"/proc/{pid}/cwd")
    with suppress(OSError):  # a process can have a working directory that it can't reach by its path
        os.chdir(directory)
    return True


def _is_starting(pid: str) -> bool:
    if Path(f"/proc/{pid}/exe").readlink() != Path("/proc/self/exe").readlink():
        return False
    words = Path(f"/proc/{pid}/cmdline").read_bytes()  # empty in the middle of an exec
    return not words or os.fsencode(f"\0{sys.argv[0]}\0run\0") in words


def _enter_namespaces_of(pid: str) -> None:
    paths = {Path(f"/proc/{pid}/ns/{kind}"): f"/proc/self/ns/{kind}" for kind in ("user", "mnt")}
    others = [os.open(path, os.O_RDONLY) for path, own in paths.items() if not path.samefile(own)]
    for descriptor in others:
        _call_libc("setns", descriptor, 0)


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
        message = "; ".join(filter(None, (os.strerror(number), _CAUSES.get((name, number)))))
        raise OSError(number, message, f"{name} {subject}".strip())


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
        if user:
            _call_libc("unshare", _NEW_USER | _NEW_MOUNTS)
        else:
            _unshare_with_all_ids()
        if not Path("/proc/self/uid_map").read_text():
            Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        if not Path("/proc/self/gid_map").read_text():
            Path("/proc/self/setgroups").write_text("deny")
            Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
    _mount("none", "/", _RECURSIVE | _SLAVE)


def _unshare_with_all_ids() -> None:
    """Keeps root's rights over other users. Only a process outside of the namespace may map their IDs."""
    reading, writing = os.pipe()
    helper = os.fork()
    if not helper:
        os.close(writing)
        os.read(reading, 1)
        for name in ("uid_map", "gid_map"):
            with suppress(OSError):  # without CAP_SETUID, root maps only itself
                ranges = map(str.split, Path("/proc/self", name).read_text().splitlines())
                lines = (f"{first} {first} {count}\n" for first, _, count in ranges)
                Path(f"/proc/{os.getppid()}", name).write_text("".join(lines))
        os._exit(0)
    try:
        _call_libc("unshare", _NEW_USER | _NEW_MOUNTS)
    finally:
        os.close(writing)
        os.close(reading)
        os.waitpid(helper, 0)


def _mount_in_new_namespace(scratch: Path, mounts: _Mounts) -> None:
    _enter_new_mount_namespace()
    _replace_process_tools()
    sources = {target: _pin(source) for target, (source, _) in mounts.items()}
    scratch = Path(_pin(scratch.parent), scratch.name)
    own = Path("/proc/self/cwd")
    directory, pinned_directory = own.readlink(), _pin(own)
    for parent, targets in group_missing_paths(list(mounts)).items():
        _cover_with_copy(parent, scratch, {each: sources[each] for each in targets})
    for target, (_, mode) in mounts.items():
        _bind(sources[target], target, is_read_only=mode.endswith("ro"))
        # The node creates mount points in volumes, but not among the user's files.
        inner = [each for each in mounts if is_below(each, target)]
        for parent, targets in group_missing_paths(inner).items():
            origin = Path(sources[target], parent.relative_to(target))
            _cover_with_copy(parent, scratch, {each: sources[each] for each in targets}, origin)
    with suppress(OSError):  # a process can have a working directory that it can't reach by its path
        os.chdir(pinned_directory)
        os.chdir(directory)


def _replace_process_tools() -> None:
    """Mounts the wrappers of pgrep and its relatives over the originals, for scripts that bypass PATH."""
    if tools := os.environ.get(TOOLS_VARIABLE):
        with suppress(OSError):
            originals = {each: each.resolve() for each in Path(tools, "originals").iterdir()}
            _mount("tmpfs", Path(tools, "originals"), 0, b"tmpfs")
            for place, original in originals.items():
                place.touch()
                _bind(original, place)
            for place, original in originals.items():
                if original.name != "busybox":
                    _bind(Path(tools, "bin", place.name), original)


def is_below(path: Path, directory: Path) -> bool:
    return str(path).startswith(f"{directory}/")


def find_existing_path(path: Path) -> Path:
    """Returns the path, or its nearest parent that this user can see."""
    return next(filter(os.path.exists, (path, *path.parents)))


def group_missing_paths(targets: list[Path]) -> dict[Path, list[Path]]:
    """Maps the host's directories, outer ones first, to the mount points that they lack."""
    groups: dict[Path, list[Path]] = {}
    for target in select_outermost(targets):
        if (existing := find_existing_path(target)) != target:
            groups.setdefault(existing, []).append(target)
    return dict(sorted(groups.items()))


def select_outermost(targets: list[Path]) -> list[Path]:
    return [target for target in targets if not any(is_below(target, each) for each in targets)]


def create_mount_point(place: Path, source: str | Path) -> None:
    if Path(source).is_dir():
        place.mkdir(parents=True, exist_ok=True)
    elif not place.exists():
        place.parent.mkdir(parents=True, exist_ok=True)
        place.touch()


def _cover_with_copy(
    directory: Path, scratch: Path, sources: dict[Path, str], origin: Path | None = None
) -> None:
    """The copy is read-only, because a new file in it would be lost. ``origin`` is the directory's place on the
    host, if it is in a mount.
    """
    _mount("tmpfs", scratch, 0, b"tmpfs")
    _mount("none", scratch, _UNBINDABLE)  # or the copy could contain itself
    scratch.chmod(0o1777)
    if os.access(directory, os.X_OK):
        _copy_entries(directory, scratch, origin)
    for target, source in sources.items():
        create_mount_point(scratch / target.relative_to(directory), source)
    if not directory.is_relative_to(PRIVATE_DIR):
        _mount("none", scratch, _REMOUNT | _BIND | _READ_ONLY)
    _mount("none", scratch, _PRIVATE)
    copy = _pin(scratch)
    _mount(scratch, directory, _MOVE)
    if directory == directory.parent:
        _call_libc("chroot", copy.encode())


def _copy_entries(directory: Path, copy: Path, origin: Path | None) -> None:
    # The host replaces files such as /etc/resolv.conf and /run/docker.sock, and a bind mount would keep the old one.
    # Further down, files are mounted, because interpreters look for modules beside a symlink's target.
    entries = list(os.scandir(directory))
    links_files = len(directory.parents) == 1 and origin is None
    if links_files and entries:
        (copy / _ORIGINAL_DIR_NAME).mkdir()
        _bind(directory, copy / _ORIGINAL_DIR_NAME)
    for entry in entries:
        place, source = copy / entry.name, entry.path
        with suppress(FileNotFoundError, FileExistsError, PermissionError):  # it is gone, or out of reach
            if entry.is_symlink():
                source = f"{origin}/{entry.name}"
                leads_out_of_mount = origin and Path(source).exists() and not Path(entry).exists()
                if not leads_out_of_mount:
                    place.symlink_to(Path(entry).readlink())
                    continue
            elif links_files and not entry.is_dir():
                place.symlink_to(f"{_ORIGINAL_DIR_NAME}/{entry.name}")
                continue
            create_mount_point(place, source)
            _bind(source, place, is_read_only=entry.is_symlink() and not os.access(directory, os.W_OK))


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
    _enter_namespaces_of(pid)
    for target, (source, mode) in mounts.items():
        if mode.startswith("own") or os.path.samestat(current[source], target.stat()):
            continue
        if not os.path.samestat(current[source], Path(source).stat()):
            sys.exit(f"another mount hides {source}")
        with suppress(OSError):  # an inner mount has gone with the outer one
            _call_libc("umount2", bytes(target), _DETACH)
        _bind(source, target, is_read_only=mode == "ro")


if __name__ == "__main__":
    main()
