"""Compares the workers that a container's command asks for with the single process that it gets."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

_SERVER: Final = re.compile(r"\b(gunicorn|uvicorn|hypercorn|granian|uwsgi|waitress|fastapi|litestar|sanic)\b")
_DEFAULT_THREADS: Final = frozendict({"gunicorn": "1", "uwsgi": "1", "waitress": "4"})
"""The threads of each worker of a WSGI server."""


def describe_other_workers(command: Sequence[str], args: Sequence[str], variables: Mapping[str, str]) -> str:
    """Returns the difference and its remedy as the rest of a sentence, or an empty string."""
    line = " ".join([variables.get("GUNICORN_CMD_ARGS", ""), *command, *args])
    server = found[1] if (found := _SERVER.search(line)) else ""
    if not server and command:
        return ""
    flags = "--workers|--processes|-p" if server == "uwsgi" else "--workers|-w"
    workers = _find_option(line, flags) or variables.get("WEB_CONCURRENCY", "1")
    if server in _DEFAULT_THREADS and _find_option(line, "--worker-class|-k") in ("", "sync", "gthread"):
        threads = _find_option(line, "--threads") or _DEFAULT_THREADS[server]
        actual = variables.get("WSGI_THREADS") or _find_option(" ".join(args), "--threads") or "10"
        has_file = _find_option(line.partition(server)[2], "--config|-c|--ini")
        if has_file or not (workers + threads).isdecimal():
            return (
                f"got one worker with {actual} threads, whatever {server} is configured for. "
                "Set WSGI_THREADS to the number of requests that it serves at once."
            )
        if (wanted := str(int(workers) * int(threads))) != actual:
            return (
                f"got one worker with {actual} threads, but the workers of its {server} command serve "
                f"{wanted} at once. Set WSGI_THREADS={wanted}."
            )
    if workers == "1":
        return ""
    return f"asks for {workers} workers, but got one process. To test separate memory, run more replicas."


def _find_option(line: str, flags: str) -> str:
    """Searches text, because the server's command may be part of a shell script. The last value counts."""
    values: list[str] = re.findall(rf"(?<!\S)(?:{flags})(?:=|\s+|(?=\d))[\"']?([^\s\"';]+)", line)
    return values[-1] if values else ""
