"""Starts a pod's process on Linux, in the state that it would have in a container.

Many Kubernetes clients look for credentials only in ``/var/run/secrets/kubernetes.io/serviceaccount``. This
script mounts the pod's credentials there in a new mount namespace, and then execs the program. If mounting is
not permitted, the program starts anyway.

Arguments: an empty scratch directory, the service account directory or "", and the program with its arguments.
"""

import ctypes
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

ACCOUNT_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
MARK_VARIABLE: Final = "KUBE_CONTAINER_MARK"
MARK_LIMIT: Final = 10
"""RLIMIT_LOCKS, which Linux has not enforced since 2.4.25. See ``members``."""
_START_ERROR_EXIT_CODE: Final = 128
_NEW_MOUNTS, _NEW_USER = 0x0002_0000, 0x1000_0000
_BIND, _RECURSIVE, _PRIVATE = 0x1000, 0x4000, 0x4_0000


def main() -> None:
    empty, account, *program = sys.argv[1:]
    _store_mark()
    if account:
        # Ignore a failed mount, because the program can still authenticate with $KUBECONFIG.
        with suppress(OSError):
            _enter_new_mount_namespace()
            _mount_service_account(Path(empty), account)
    # An ignored signal stays ignored after exec. Python ignores SIGPIPE, and nohup SIGHUP.
    for number in signal.valid_signals():
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    try:
        os.execvp(program[0], program)  # noqa: S606  # the user configured this program
    except OSError as error:
        sys.stderr.write(f"{program[0]}: {error.strerror}\n")
        sys.exit(_START_ERROR_EXIT_CODE)


def _store_mark() -> None:
    if sys.platform == "linux" and (mark := os.environ.pop(MARK_VARIABLE, "")):
        import resource  # noqa: PLC0415  # Windows lacks this module

        with suppress(ValueError, OSError):  # the hard limit is lower
            resource.setrlimit(MARK_LIMIT, (int(mark), resource.getrlimit(MARK_LIMIT)[1]))


def _call_libc(name: str, *arguments: object) -> None:
    """Calls a function of the C library. Raises OSError."""
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def _mount(source: str, target: str, kind: str, flags: int) -> None:
    _call_libc("mount", source.encode(), target.encode(), kind.encode(), ctypes.c_ulong(flags), None)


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
    _mount("none", "/", "", _RECURSIVE | _PRIVATE)


def _mount_service_account(empty: Path, account: str) -> None:
    """Mounts the service account directory at ACCOUNT_PATH.

    If that path does not exist on the host, its nearest existing parent is replaced by a tmpfs copy, in which
    the path can be created.
    """
    path = Path(ACCOUNT_PATH)
    existing = next(parent for parent in (path, *path.parents) if parent.exists())
    target = Path(os.path.realpath(existing))
    if existing != path:
        _mount("tmpfs", str(empty), "tmpfs", 0)
        for entry in target.iterdir():
            _bind_mount_host_path(entry, empty / entry.name)
        inner = empty / path.relative_to(existing)
        inner.mkdir(parents=True)
        _mount(account, str(inner), "", _BIND | _RECURSIVE)
        _mount(str(empty), str(target), "", _BIND | _RECURSIVE)
    else:
        _mount(account, str(target), "", _BIND | _RECURSIVE)


def _bind_mount_host_path(entry: Path, place: Path) -> None:
    """Makes a host file or directory also appear at ``place``."""
    if entry.is_symlink():
        place.symlink_to(entry.readlink())
        return
    if entry.is_dir():
        place.mkdir()
    else:
        place.touch()
    _mount(str(entry), str(place), "", _BIND | _RECURSIVE)


if __name__ == "__main__":
    main()
