"""What an examination of this host has found."""

import os
import shlex
import sys
from typing import NamedTuple

from kube.cri.interface import RuntimeServiceError


class Finding(NamedTuple):
    """``remedy`` is a sentence without its full stop, and ``command`` a line for the shell that carries it out. Both
    may be "".
    """

    text: str
    remedy: str = ""
    command: str = ""

    def __str__(self) -> str:
        advice = ": ".join(filter(None, (self.remedy, self.command)))
        return f"{self.text}. {advice}" if advice else self.text


class UnfitHostError(RuntimeServiceError):
    def __init__(self, finding: Finding) -> None:
        super().__init__(str(finding))
        self.finding = finding


def is_root() -> bool:
    """Root of a user namespace counts too."""
    return sys.platform != "win32" and os.geteuid() == 0


def as_root(command: str) -> str:
    return command if is_root() else f"sudo {command}"


def needs_root(text: str, runtime: str = "oci") -> Finding:
    command = f"sudo {shlex.quote(sys.executable)} -m kube up --runtime {runtime}"
    return Finding(text, "Run kube as root, for example", command)
