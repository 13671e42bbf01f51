"""The result of a host check: a problem and how to fix it."""

import os
import shlex
import sys
from typing import NamedTuple

from kube.base.process.interpreter import can_start_python
from kube.cri.interface import RuntimeServiceError


class HostCheckResult(NamedTuple):
    """The result of a host check. ``remedy`` describes the fix, without a final period, and ``command`` is a
    shell command that applies it. Both may be empty.
    """

    text: str
    remedy: str = ""
    command: str = ""

    def __str__(self) -> str:
        advice = ": ".join(filter(None, (self.remedy, self.command)))
        return f"{self.text}. {advice}" if advice else self.text


class UnsupportedHostError(RuntimeServiceError):
    def __init__(self, finding: HostCheckResult) -> None:
        super().__init__(str(finding))
        self.finding = finding


def is_root() -> bool:
    """Returns True for UID 0, including inside a user namespace."""
    return sys.platform != "win32" and os.geteuid() == 0


def with_sudo(command: str) -> str:
    return command if is_root() else f"sudo {command}"


def suggest_running_as_root(text: str, runtime: str = "oci") -> HostCheckResult:
    if not can_start_python():
        return HostCheckResult(text, "Run the application as root")
    command = f"sudo {shlex.quote(sys.executable)} -m kube up --runtime {runtime}"
    return HostCheckResult(text, "Run kube as root, for example", command)
