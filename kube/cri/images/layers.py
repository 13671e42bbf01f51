"""Unpacks and deletes image layers in subprocesses."""

import json
import os
import sys
from asyncio import create_subprocess_exec, to_thread
from asyncio.subprocess import PIPE
from collections.abc import Iterable
from pathlib import Path
from typing import IO, Final

from kube.base.process.child import communicate_or_kill
from kube.base.process.interpreter import require_python
from kube.cri.host.diagnosis import check_overlay_support
from kube.cri.host.user_namespace import UNSHARE_USER_OPTIONS, diagnose_userns_error
from kube.cri.images.documents import ImageError
from kube.cri.images.folder import FILES, UNPACKED

_HAS_NAMESPACES: Final = sys.platform == "linux"


async def unpack_layer(archive: Path, diff_id: str, target: Path) -> None:
    """Unpacks a layer into the new directory ``target``, and stores its metadata (``UnpackedLayerInfo``)
    there. Raises ImageError or OSError.
    """
    (target / FILES).mkdir(parents=True)
    (target / FILES).chmod(0o755)
    algorithm = diff_id.partition(":")[0]
    source = await to_thread(archive.open, "rb")
    with source:
        program = (
            *_build_python_module_command("unpack"),
            str(target / FILES),
            algorithm,
            os.pathsep.join(sys.path),
        )
        try:
            result = await _run_command(*program, stdin=source)
        except ImageError as error:
            problem = check_overlay_support(target.parent)
            reason = f"{error}; {problem}" if problem else error
            raise ImageError(f"failed to extract layer {diff_id}: {reason}") from None
    found = json.loads(result)["diff_id"]
    if found != diff_id:
        raise ImageError(
            f'failed to extract layer {diff_id}: wrong diff id calculated on extraction "{found}"'
        )
    await to_thread((target / UNPACKED).write_bytes, result)


async def build_directory_attribute_layer(layers: Iterable[Path], target: Path) -> bool:
    """Builds an extra image layer that restores the directory owners and modes that upper layers have hidden
    (see inherit.py). Returns whether any directory needed fixing.

    ``layers`` are listed top layer first.
    """
    (target / FILES).mkdir(parents=True)
    names = map(str, layers)
    number = int(await _run_command(*_build_python_module_command("inherit"), str(target / FILES), *names))
    (target / UNPACKED).write_text(json.dumps({"implied": [], "size": 0, "inodes": number}))
    return number > 0


async def delete_directories(paths: Iterable[Path]) -> None:
    """Deletes directories. It is safe for another process to delete them concurrently."""
    if names := [str(path) for path in paths]:
        await _run_command("rm", "-rf", "--", *names)


def _build_python_module_command(name: str) -> tuple[str, ...]:
    """Returns the command that runs a module of this package as a script. ``-S`` skips site-packages, for a
    faster start.
    """
    return require_python(), "-I", "-S", str(Path(__file__).with_name(f"{name}.py"))


async def _run_command(*command: str, stdin: IO[bytes] | None = None) -> bytes:
    """Runs a command and returns its stdout. On failure, raises ImageError with the last line of stderr."""
    if not _HAS_NAMESPACES:
        raise ImageError("unpacking an image needs Linux, like the real nodes that run it")
    # Without root, the subprocess needs a user namespace to handle files of any owner.
    prefix = ("unshare", *UNSHARE_USER_OPTIONS, "--") if sys.platform != "win32" and os.geteuid() else ()
    process = await create_subprocess_exec(*prefix, *command, stdin=stdin, stdout=PIPE, stderr=PIPE)
    output, errors = await communicate_or_kill(process)
    if process.returncode:
        lines = errors.decode(errors="replace").strip().splitlines()
        last = lines[-1] if lines else f"{command[0]} ended with {process.returncode}"
        raise ImageError(str(diagnose_userns_error(last) or last))
    return output
