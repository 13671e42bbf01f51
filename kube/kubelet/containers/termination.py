"""Reads the termination message that appears in a container's status.

Semantics: ``getTerminationMessage`` and ``readLastStringFromContainerLogs`` of pkg/kubelet/kuberuntime.
"""

from collections import deque
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from kube.cri.interface import ContainerStatus

MAX_MESSAGE_BYTES: Final = 4096
MAX_LOG_BYTES: Final = 2048
MAX_LOG_LINES: Final = 80


def read_termination_message(path: Path, policy: str, status: ContainerStatus) -> str:
    """Returns the contents of the file at terminationMessagePath. With the FallbackToLogsOnError policy, it
    may return the tail of the log instead.
    """
    try:
        with path.open("rb") as file:
            file.seek(max(0, path.stat().st_size - MAX_MESSAGE_BYTES))
            message = file.read(MAX_MESSAGE_BYTES).decode(errors="replace")
    except FileNotFoundError:
        message = ""
    except OSError as error:
        return f"Error on reading termination log {path}: {error.strerror}"
    if message or policy != "FallbackToLogsOnError" or not status.exit_code or not status.log_path:
        return message
    try:
        with Path(status.log_path).open("rb") as file:
            lines = deque(file, MAX_LOG_LINES)
    except OSError as error:
        return f"Error on reading termination message from logs: {error.strerror}"
    return format_log_tail(map(_parse_log_line, lines))


def format_log_tail(lines: Iterable[bytes]) -> str:
    return b"".join(lines)[-MAX_LOG_BYTES:].decode(errors="replace")


def _parse_log_line(line: bytes) -> bytes:
    """Returns the message part of a line in the CRI log format."""
    _, _, rest = line.partition(b" ")
    _, _, rest = rest.partition(b" ")
    tag, _, text = rest.partition(b" ")
    return text.removesuffix(b"\n") if tag == b"P" else text
