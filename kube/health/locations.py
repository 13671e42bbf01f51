"""Finds the line of the user's code at which an error was raised, a task waits, or a thread runs."""

import sys
import traceback
from collections.abc import Iterable
from pathlib import PurePath
from types import FrameType
from typing import Any

from kube.base.errors import format_failure
from kube.base.unpatched import asyncio


def get_package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]


def is_installed(frame: FrameType) -> bool:
    return any(each in frame.f_code.co_filename for each in ("site-packages", "dist-packages"))


def _is_foreign(frame: FrameType) -> bool:
    package = get_package(frame)
    if frame.f_code.co_filename.startswith("<"):  # generated code, or that of python -c or a prompt
        return package == "__main__"
    return package != "kube" and package not in sys.stdlib_module_names


def locate(frames: Iterable[tuple[FrameType, int]]) -> str:
    """Takes frames and lines, the outermost first. Returns "" if all belong to this package or to Python."""
    foreign = [(frame, line) for frame, line in frames if _is_foreign(frame)]
    if not foreign:
        return ""
    # An application may be installed like its libraries. Its own frame then comes first.
    frame, line = next((each for each in reversed(foreign) if not is_installed(each[0])), foreign[0])
    return f"{frame.f_code.co_name} ({PurePath(frame.f_code.co_filename).name}:{line})"


def describe_error(error: BaseException) -> str:
    place = locate(traceback.walk_tb(error.__traceback__))
    return f"{format_failure(error)} in {place}" if place else format_failure(error)


def locate_await(work: object) -> str:
    frames = []
    awaited: Any = work.get_coro() if isinstance(work, asyncio.Task) else work
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        frames.append((frame, frame.f_lineno))
        awaited = awaited.cr_await
    return locate(frames)


def describe_wait(subject: str, work: object, seconds: float) -> str:
    """``work`` is a task, a coroutine or None."""
    text = f"{subject} has not returned after {seconds:.0f} s"
    place = locate_await(work)
    return f"{text}, and waits in {place}" if place else text
