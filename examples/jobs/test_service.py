"""Runs a copy of the service through releases, stops, kills and a restore. Raise the numbers for a longer trial."""

import hashlib
import json
import os
import random
import re
import shutil
import site
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

import pytest

JOBS = 12
RELEASES = 3
STOPS = 0 if os.name == "nt" else 2  # Windows has no SIGTERM
KILLS = 1
TIMEOUT_SECONDS = 600
HERE = Path(__file__).parent
ODD_INPUT = "for $$5 at $(HOSTNAME), see /dev/termination-log"
RECORDER = """
def record(event):
    with open(Path(__file__).with_name("runs"), "a") as runs:
        runs.write(f"{event} {bytes.fromhex(sys.argv[2]).decode()}\\n")

record("start")
TASKS["slow-digest"] = lambda text: (sleep("0.5"), digest(text))[1]
main()
record("end")
"""


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A cluster with a name registers in ~/.kube, and can't clean up if it is killed."""
    monkeypatch.setenv("PYTHONUSERBASE", site.getuserbase())  # keeps the packages of pip install --user
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))
    folder = tmp_path / "project"
    folder.mkdir()
    shutil.copy(HERE / "service.py", folder)
    (folder / "runs").touch()
    write_worker(folder, 1)
    return folder


def write_worker(project: Path, release: int) -> None:
    """The copy records when each task starts and ends."""
    code = (HERE / "worker_1.py").read_text(encoding="utf-8").partition("if __name__")[0]
    (project / f"worker_{release}.py").write_text(code + RECORDER, encoding="utf-8")


def wait_for[T](read: Callable[[], T]) -> T:
    for _ in range(TIMEOUT_SECONDS * 5):
        if result := read():
            return result
        time.sleep(0.2)
    raise TimeoutError


@contextmanager
def serve(project: Path, ending: str) -> Iterator[Callable[..., Any]]:
    """Yields a function that sends a request."""
    log, command = project / "log", [sys.executable, "-m", "uvicorn", "service:app", "--port=0"]

    def read_urls() -> list[str]:
        assert process.poll() is None, log.read_text()
        return re.findall(r"running on (http://\S+)", log.read_text())

    def send(method: str, path: str, text: str = "") -> Any:
        request = Request(url + path, text.encode() or None, method=method)  # noqa: S310  # a local URL
        with build_opener(ProxyHandler({})).open(request) as response:
            return json.loads(response.read() or "null")

    with (
        log.open("w") as output,
        subprocess.Popen(command, cwd=project, stdout=output, stderr=output) as process,  # noqa: S603  # this Python
    ):
        try:
            (url,) = wait_for(read_urls)
            yield send
        finally:
            if ending == "kill":
                process.kill()
            else:
                process.terminate()


def list_runs(project: Path, event: str) -> list[str]:
    lines = (project / "runs").read_text().splitlines()
    return [line.removeprefix(f"{event} ") for line in lines if line.startswith(f"{event} ")]


def run_jobs(project: Path, rng: random.Random) -> tuple[dict[str, int], dict[str, int]]:
    """Returns each Job's release, and how often each of those that are known to have finished had started by then."""
    endings = ["stop"] * STOPS + ["kill"] * KILLS
    rng.shuffle(endings)
    releases, finished = dict[str, int](), dict[str, int]()
    release = 1
    for run, ending in enumerate(endings):
        ended_before = len(list_runs(project, "end"))
        with serve(project, ending) as send:
            for number in range(run * JOBS // len(endings), (run + 1) * JOBS // len(endings)):
                if number * RELEASES >= release * JOBS:
                    release += 1
                    write_worker(project, release)
                    send("PUT", f"/release/{release}")
                send("PUT", f"/jobs/job-{number}?task=slow-digest", f"job-{number}")
                releases[f"job-{number}"] = release
            time.sleep(rng.uniform(0, 2))  # the service ends at a random moment
            known = [
                name for name in releases.keys() - finished.keys() if send("GET", f"/jobs/{name}")["result"]
            ]
        if ending == "stop":  # only a crash can lose the exit of a task that has ended
            known += list_runs(project, "end")[ended_before:]
        for name in known:
            finished.setdefault(name, list_runs(project, "start").count(name))
    return releases, finished


def test_no_job_is_lost_and_none_that_has_finished_runs_again(project: Path) -> None:
    releases, finished = run_jobs(project, random.Random(1))
    with serve(project, "stop") as send:
        send("PUT", "/jobs/broken?task=sleep", ODD_INPUT)
        wait_for(lambda: "Active" not in send("GET", "/jobs"))
    for words in (["save", "backup"], ["delete"], ["restore", "backup"]):
        command = [sys.executable, "-m", "kube", "data", *words, "--data-dir=data"]
        subprocess.run(command, cwd=project, check=True)  # noqa: S603  # this Python
    with serve(project, "stop") as send:
        assert send("GET", "/jobs") == {"Complete": JOBS, "Failed": 1}
        assert "ValueError" in send("GET", "/jobs/broken")["log"]
        for name, release in releases.items():
            job = send("GET", f"/jobs/{name}")
            assert job["result"] == hashlib.sha256(name.encode()).hexdigest()
            assert job["log"].split() == [f"worker_{release}", "runs", "slow-digest"]
    starts = list_runs(project, "start")
    assert {name: starts.count(name) for name in finished} == finished
    assert starts.count(ODD_INPUT) == 2
