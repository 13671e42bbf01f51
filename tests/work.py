"""Measures work in calls and executed lines, which depend neither on the machine nor on its load."""

import gc
import sys
from contextlib import ExitStack, contextmanager


@contextmanager
def _install(hook, set_hook, previous):
    with ExitStack() as stack:
        if gc.isenabled():  # a collection would run the finalizers of other tests' objects
            gc.disable()
            stack.callback(gc.enable)
        stack.callback(set_hook, previous)
        set_hook(hook)
        yield


def _is_in_package(frame):
    return frame.f_globals.get("__name__", "").startswith("kube.")


@contextmanager
def record_calls():
    """Yields a list that gets the name of each function of ``kube`` that this thread calls or resumes."""
    calls = []

    def record(frame, event, _):
        if event == "call" and _is_in_package(frame):
            calls.append(frame.f_code.co_name)

    with _install(record, sys.setprofile, sys.getprofile()):
        yield calls


def count_calls(function, *arguments, **options):
    with record_calls() as calls:
        function(*arguments, **options)
    return len(calls)


@contextmanager
def record_lines(function=None):
    """Yields a list that gets the number of each line that this thread runs in the function, or else in ``kube``."""
    lines = []

    def on_call(frame, _event, _argument):
        is_traced = frame.f_code is function.__code__ if function else _is_in_package(frame)
        return on_line if is_traced else None

    def on_line(frame, event, _argument):
        if event == "line":
            lines.append(frame.f_lineno)
        return on_line

    with _install(on_call, sys.settrace, sys.gettrace()):
        yield lines
