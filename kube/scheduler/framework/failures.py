"""Identifies the plugin that raised an error.

The plugin's name is taken from the traceback, because an exception handler around every plugin call would be
too slow.
"""

from collections.abc import Container
from typing import Any


class PluginError(Exception):
    """A plugin returned an error. The message is worded as in Kubernetes."""


def describe_plugin_error(error: Exception, plugins: Container[str]) -> str:
    """Returns the user-facing message for an error raised in a scheduling or binding cycle."""
    if isinstance(error, PluginError):
        return str(error)
    text = f"{type(error).__name__}: {error}"
    plugin = _find_failing_plugin_name(error, plugins)
    return f'plugin "{plugin}" failed with: {text}' if plugin else text


def _find_failing_plugin_name(error: Exception, plugins: Container[str]) -> str:
    """The name of the plugin that raised the error, or "" if no plugin did.

    Plugins can call each other, so the outermost plugin in the traceback is reported.
    """
    trace = error.__traceback__
    while trace is not None:
        frame = trace.tb_frame.f_locals
        for found in (frame.get("plugin"), getattr(frame.get("scorer"), "plugin", None), frame.get("self")):
            name: Any = getattr(found, "name", None)
            if isinstance(name, str) and name in plugins:
                return name
        trace = trace.tb_next
    return ""
