"""Measures work in function calls, which don't depend on the machine's speed."""

import gc
import sys
from contextlib import ExitStack, contextmanager


@contextmanager
def record_calls():
    """Yields a list that gets the name of each function of ``kube`` that this thread calls or resumes."""
    calls = []

    def record(frame, event, _):
        if event == "call" and frame.f_globals.get("__name__", "").startswith("kube."):
            calls.append(frame.f_code.co_name)

    with ExitStack() as stack:
        if gc.isenabled():  # a collection would run the finalizers of other tests' objects
            gc.disable()
            stack.callback(gc.enable)
        stack.callback(sys.setprofile, sys.getprofile())
        sys.setprofile(record)
        yield calls


def count_calls(function, *arguments, **options):
    with record_calls() as calls:
        function(*arguments, **options)
    return len(calls)
