"""Measures work in executed lines, which depend neither on the machine nor on its load."""

import gc
import sys
from contextlib import contextmanager
from pathlib import Path

import kube

SOURCE = str(Path(kube.__file__).parent)


@contextmanager
def record_lines(function=None):
    """Yields a list that gets the number of each line that this thread runs in the function, or else in the package."""
    lines = []

    def on_call(frame, _event, _argument):
        code = frame.f_code
        is_traced = code is function.__code__ if function else code.co_filename.startswith(SOURCE)
        return on_line if is_traced else None

    def on_line(frame, event, _argument):
        if event == "line":
            lines.append(frame.f_lineno)
        return on_line

    previous, was_collecting = sys.gettrace(), gc.isenabled()
    gc.disable()  # the finalizers of earlier tests would count
    sys.settrace(on_call)
    try:
        yield lines
    finally:
        sys.settrace(previous)
        if was_collecting:
            gc.enable()
