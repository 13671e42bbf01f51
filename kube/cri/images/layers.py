"""Unpacks and deletes layers in processes of their own, as the user that their files belong to."""

import json
import os
import sys
from asyncio import create_subprocess_exec, to_thread
from asyncio.subprocess import PIPE
from collections.abc import Iterable
from pathlib import Path
from typing import IO

from kube.base.child_process import output_of
from kube.cri.host.diagnosis import unfit_folder
from kube.cri.host.user_namespace import NEW_USER, why_refused
from kube.cri.images.documents import ImageError
from kube.cri.images.folder import FILES, UNPACKED


async def unpack(archive: Path, diff_id: str, target: Path) -> None:
    """Make the folder ``target`` with the files of a layer and an ``Unpacked``. Raises ImageError or OSError."""
    (target / FILES).mkdir(parents=True)
    (target / FILES).chmod(0o755)
    algorithm = diff_id.partition(":")[0]
    source = await to_thread(archive.open, "rb")
    with source:
        program = (*_program("unpack"), str(target / FILES), algorithm, os.pathsep.join(sys.path))
        try:
            result = await _run(*program, stdin=source)
        except ImageError as error:
            cause = unfit_folder(target.parent) if "Operation not" in str(error) else None
            raise ImageError(f"failed to extract layer {diff_id}: {cause or error}") from None
    found = json.loads(result)["diff_id"]
    if found != diff_id:
        raise ImageError(
            f'failed to extract layer {diff_id}: wrong diff id calculated on extraction "{found}"'
        )
    await to_thread((target / UNPACKED).write_bytes, result)


async def inherit(layers: Iterable[Path], target: Path) -> bool:
    """Make a layer that gives folders the attributes they should have, if that is necessary. See ``inherit``.

    ``layers`` are given from the top down.
    """
    (target / FILES).mkdir(parents=True)
    names = map(str, layers)
    number = int(await _run(*_program("inherit"), str(target / FILES), *names))
    (target / UNPACKED).write_text(json.dumps({"implied": [], "size": 0, "inodes": number}))
    return number > 0


async def delete(paths: Iterable[Path]) -> None:
    """Another process may delete the same folders."""
    if names := [str(path) for path in paths]:
        await _run("rm", "-rf", "--", *names)


def _program(name: str) -> tuple[str, ...]:
    """Starts a module of this package. Without the search for installed packages, Python starts much faster."""
    return sys.executable, "-I", "-S", str(Path(__file__).with_name(f"{name}.py"))


async def _run(*command: str, stdin: IO[bytes] | None = None) -> bytes:
    """The output. Raises ImageError with the last line of the errors."""
    prefix = ("unshare", *NEW_USER, "--") if sys.platform != "win32" and os.geteuid() else ()
    process = await create_subprocess_exec(*prefix, *command, stdin=stdin, stdout=PIPE, stderr=PIPE)
    output, errors = await output_of(process)
    if process.returncode:
        lines = errors.decode(errors="replace").strip().splitlines()
        last = lines[-1] if lines else f"{command[0]} ended with {process.returncode}"
        raise ImageError(str(why_refused(last) or last))
    return output
