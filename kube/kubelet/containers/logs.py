"""Reads a container's log with the options of ``kubectl logs``.

Follows ``ReadLogs`` in k8s.io/cri-client. ``tailLines`` is applied before ``sinceTime``, and ``limitBytes``
includes the timestamps.
"""

from bisect import bisect_left
from collections.abc import AsyncGenerator
from typing import Final

from kube.api.types.core_v1 import PodLogOptions
from kube.apimachinery.time import micro_time_from_unix_seconds, to_seconds
from kube.cri.log_file import GAP_NOTICE
from kube.cri.streaming import ClosableLog, ContainerLog, LogLine

CHUNK_SIZE: Final = 64 * 1024
"""The approximate number of bytes that ``read_log`` yields at a time."""


async def read_log(log: ContainerLog, options: PodLogOptions, now: float) -> AsyncGenerator[bytes]:
    """Yields the log in chunks, then closes it. ``now`` is the wall-clock time that ``sinceSeconds`` is relative to."""
    try:
        lines = log.available_line_range()
        number = _first_line_number(log, lines, options, now)
        left = options.limit_bytes
        is_new_line = True
        piece = bytearray()
        while True:
            # Without follow, lines that are written during the request would exceed tailLines.
            available = log.available_line_range()
            end = available.stop if options.follow else lines.stop
            if number < available.start and (options.follow or number < end):
                piece += GAP_NOTICE if is_new_line else b"\n" + GAP_NOTICE
                number, is_new_line = available.start, True
            while number < end and len(piece) < CHUNK_SIZE:
                line = log.read_line(number)
                if not line.text and number < log.available_line_range().start:
                    break
                if options.timestamps and is_new_line:
                    piece += _format_timestamp(line)
                piece += line.text
                is_new_line = line.text.endswith(b"\n")
                number += 1
            if piece:
                yield bytes(piece[:left])
                if left is not None and (left := left - len(piece)) <= 0:
                    return
                piece.clear()
            elif number >= end and not (options.follow and await log.wait_for_line(number)):
                return
    finally:
        if isinstance(log, ClosableLog):
            log.close()


def _first_line_number(log: ContainerLog, lines: range, options: PodLogOptions, now: float) -> int:
    """Returns the number of the first line to read."""
    if options.tail_lines is not None:
        lines = _select_tail(log, lines, options.tail_lines)
    since = 0.0
    if options.since_seconds is not None:
        since = now - options.since_seconds
    elif options.since_time is not None:
        since = to_seconds(options.since_time)
    return lines.start + bisect_left(lines, since, key=lambda number: log.read_line(number).time)


def _select_tail(log: ContainerLog, lines: range, count: int) -> range:
    """Partial lines count, as in the kubelet. But an unbuffered ``print`` writes its newline separately, and
    a tail of one line would be empty.
    """
    start = max(lines.start, lines.stop - count)
    if start in lines and log.read_line(start).text == b"\n":
        while start > lines.start and not log.read_line(start - 1).text.endswith(b"\n"):
            start -= 1
    return range(start, lines.stop)


def _format_timestamp(line: LogLine) -> bytes:
    return f"{micro_time_from_unix_seconds(line.time)[:-1]}000Z ".encode()
