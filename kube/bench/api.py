"""`kube bench run` as a function."""

import json
import os
import shlex
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path

from msgspec import Struct

from kube.base.durations import Span
from kube.bench.errors import BenchmarkError
from kube.bench.lifeline import start_child
lazy from kube.base.arguments import require_lists
lazy from kube.base.process.interpreter import can_start_python


class BenchmarkRow(Struct, frozen=True):
    """One measurement of a benchmark."""

    median: float
    """The median of the samples."""
    unit: str
    """The unit, such as ``ms`` or ``1/s``."""
    samples: tuple[float, ...]
    """One value for each run."""


class BenchmarkResult(Struct, frozen=True):
    """The result of ``run_benchmark``."""

    rows: dict[str, BenchmarkRow]
    """The measurements, under names such as ``create: pod ready p99``."""
    failures: tuple[str, ...]
    """A sentence for each threshold of the workload file that failed or could not be checked."""
    notes: tuple[str, ...]
    """Warnings about the figures, for example that the machine was busy."""
    server: dict[str, str]
    """The ``address`` and the ``version`` of the API server."""


def run_benchmark(
    file: str | os.PathLike[str],
    *,
    count: int | None = None,
    rate: float | str | None = None,
    until: str | None = None,
    timeout: Span | None = None,
    runs: int | None = None,
    nodes: int | None = None,
    up: str | Sequence[str] | None = None,
    kubeconfig: str | os.PathLike[str] | None = None,
    context: str | None = None,
    namespace: str | None = None,
    allow: str | Sequence[str] = (),
    yes: bool = False,
    expect_broken_pods: bool = False,
    results: str | os.PathLike[str] | None = None,
) -> BenchmarkResult:
    """Measures a manifest or a workload file. The arguments are those of ``kube bench run``.

    The load comes from another process, and the call blocks until it has ended: in a coroutine, use
    ``asyncio.to_thread``. Files are written only if ``results`` names a directory. A server requires
    ``yes=True``, unless it is one of kube-actors or kind on this machine. Raises BenchmarkError.
    """
    lists = {"up": up, "allow": allow}
    require_lists(
        "run_benchmark", **{name: each for name, each in lists.items() if not isinstance(each, str)}
    )
    with tempfile.TemporaryDirectory(prefix="kube-bench-") as scratch:
        options = {
            "count": count,
            "rate": rate,
            "until": until,
            "timeout": timeout.total_seconds() if isinstance(timeout, timedelta) else timeout,
            "runs": runs,
            "nodes": nodes,
            "up": up if up is None or isinstance(up, str) else shlex.join(up),
            "kubeconfig": None if kubeconfig is None else Path(kubeconfig).expanduser(),
            "context": context,
            "namespace": namespace,
            "allow": (allow if isinstance(allow, str) else ",".join(allow)) or None,
            "results": Path(results or scratch).expanduser(),
            "output": "json",
        }
        flags = [f"--{name}={value}" for name, value in options.items() if value is not None]
        if yes:
            flags.append("--yes")
        if expect_broken_pods:
            flags.append("--expect-broken-pods")
        path = Path(file).expanduser()
        name = str(path.absolute() if str(path).startswith("-") else path)
        result = json.loads(_run_command([*flags, name]))
    if result["invalid"]:
        raise BenchmarkError(f"the run is invalid: {'; '.join(result['invalid'])}")
    return BenchmarkResult(
        rows={
            row["name"]: BenchmarkRow(statistics.median(row["samples"]), row["unit"], tuple(row["samples"]))
            for row in result["rows"]
        },
        failures=tuple(each["text"] for each in result["checks"] if each["outcome"] != "holds"),
        notes=tuple(result["notes"]),
        server=result["server"],
    )


def _run_command(arguments: list[str]) -> bytes:
    if not can_start_python():
        raise BenchmarkError("a benchmark needs a Python installation, which a packaged application lacks")
    with start_child(
        [sys.executable, "-P", "-m", "kube.cli.main", "bench", "run", *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        environment=os.environ | {"PYTHONIOENCODING": "utf-8"},
    ) as process:
        try:
            output, log = process.communicate()
        except BaseException:
            process.terminate()  # subprocess.run would kill it before it has cleaned up the cluster
            process.communicate()
            raise
    if not output:
        lines = [line for line in log.decode(errors="replace").splitlines() if not line.startswith("[")]
        raise BenchmarkError("\n".join(lines).removeprefix("Error: "))
    return output
