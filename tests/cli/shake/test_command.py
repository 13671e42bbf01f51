"""``kube shake`` with real processes. The operator uses only the standard library, so that it starts quickly."""

import json
import os
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
from click.testing import CliRunner

from kube.base.process.pids import unique_process_id
from kube.cli.main import kube
from kube.testing import ShakeSetupError, shake
from tests.e2e.harness import REPOSITORY
from tests.platforms import needs

CARELESS = """
import base64, http.client, json, os, re, signal, ssl

config = open(os.path.expanduser("~/.kube/config")).read()
assert config == open(os.environ["KUBECONFIG"]).read() and "KUBERNETES_SERVICE_HOST" not in os.environ
value = lambda key: re.search(rf"{key}: \\W?([^\\s'\\"]+)", config)[1]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(cadata=base64.b64decode(value("certificate-authority-data")).decode())
server = http.client.HTTPSConnection(value("server").removeprefix("https://"), context=context)

def create(name):
    headers = {"Authorization": f"Bearer {value('token')}", "Content-Type": "application/json"}
    server.request("POST", "/api/v1/namespaces/default/configmaps", json.dumps({"metadata": {"name": name}}), headers)
    answer = server.getresponse()
    answer.read()
    print(name, answer.status)
    return answer.status == 201

if create("first"):
    create("second")
signal.pause()
"""
KILL = "kill:create ConfigMap default/first"
MISSING = {"type": "missing", "kind": "ConfigMap", "namespace": "default", "name": "second"}
QUICK = ("--nodes=0", "--runs=2", "--jobs=1", "--quiet=100ms", "--patience=1s", "--timeout=5m")
DAEMON = (
    "(setsid sh -c 'echo $$ >> pids; touch \"$TMPDIR/up\"; exec sleep 600' >/dev/null 2>&1 &); "
    'until [ -e "$TMPDIR/up" ]; do sleep 0.05; done'
)


@contextmanager
def running(
    folder: Path, *arguments: str, prefix: Sequence[str] = (), progress: int = 10**6
) -> Iterator[subprocess.Popen[str]]:
    """Afterwards no temporary file may be left, and none of the processes that the file ``pids`` names."""
    for name in ("my tmp", ".kube"):
        (folder / name).mkdir(exist_ok=True)
    (folder / ".kube/config").write_text("the user's own")
    (folder / "careless.py").write_text(CARELESS)
    own = {"HOME": str(folder), "TMPDIR": str(folder / "my tmp"), "KUBECONFIG": str(folder / ".kube/config")}
    # Without this, the lines of progress would depend on the speed of the machine.
    program = (
        f"import kube.cli.main as m, kube.cli.shake.process as p; p._PROGRESS_SECONDS = {progress}; m.main()"
    )
    with subprocess.Popen(
        [*prefix, sys.executable, "-c", program, "shake", *QUICK, *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=folder,
        env={**os.environ, **own, "KUBERNETES_SERVICE_HOST": "127.0.0.1", "PYTHONPATH": str(REPOSITORY)},
    ) as process:
        try:
            yield process
        finally:
            process.terminate()
    assert list((folder / "my tmp").iterdir()) == []
    assert (folder / ".kube/config").read_text() == "the user's own"
    wait_until_gone(folder / "pids")


def wait_until_gone(pids: Path) -> None:
    deadline = time.monotonic() + 60
    while left := [pid for pid in pids.read_text().split() if unique_process_id(int(pid))]:
        assert time.monotonic() < deadline, left
        time.sleep(0.02)


OPERATOR = ("sh", "-c", f"echo $$ >> pids; exec {shlex.quote(sys.executable)} -IS careless.py")


@needs.proc
@pytest.mark.long
def test_a_finding_is_reported_and_can_be_replayed(tmp_path: Path) -> None:
    with running(tmp_path, "--test", DAEMON, "--only", KILL, "-o", "json", "--", *OPERATOR) as process:
        output, errors = process.communicate()
        assert (process.returncode, errors) == (
            1,
            f"[1/1] finding: {KILL} (ConfigMap default/second is missing)\n",
        )
    (finding,) = json.loads(output)["findings"]
    assert finding["differences"] == [
        {"what": "ConfigMap default/second is missing", "detail": "", "key": MISSING, "isExtraField": False}
    ]

    with running(tmp_path, *shlex.split(finding["replay"])[2:]) as process:
        assert process.stderr is not None
        said = process.stderr.readline()
        (path,) = shlex.split(said.partition("until Ctrl-C: export KUBECONFIG=")[2])
        assert Path(path).is_file(), said
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate()
        assert (process.returncode, errors) == (1, "")
    assert "ConfigMap default/second is missing" in output


STREAMING = (
    CARELESS.partition('if create("first")')[0]
    + """
headers, path = {"Authorization": f"Bearer {value('token')}"}, "/api/v1/namespaces/default/configmaps"
if os.environ.get("KUBE_FEATURE_WatchListClient") == "false" and "IGNORES_GATES" not in os.environ:
    server.request("GET", f"{path}?resourceVersion=0", headers=headers)
    cache = [each["metadata"]["name"] for each in json.load(server.getresponse())["items"]]
else:
    query = "watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    server.request("GET", f"{path}?{query}", headers=headers)
    events, cache = server.getresponse(), []
    while (event := json.loads(events.readline()))["type"] == "ADDED":
        cache.append(event["object"]["metadata"]["name"])
    events.close()
    server.close()
if "first" not in cache and not create("first"):
    create("duplicate")
signal.pause()
"""
)


@needs.proc
@pytest.mark.long
def test_streaming_lists_are_turned_off_for_stale_trials(tmp_path: Path) -> None:
    (tmp_path / "streaming.py").write_text(STREAMING)
    operator = (*OPERATOR[:2], OPERATOR[2].replace("careless", "streaming"))
    with running(tmp_path, "--test=true", "--only=stale", "--", *operator) as process:
        output, _ = process.communicate()
    assert (process.returncode, "ConfigMap default/duplicate is left over" in output) == (1, True), output
    assert "KUBE_FEATURE_WatchListClient=false, and the finding depends on it" in output

    with running(
        tmp_path, "--test=true", "--only=stale", "--", "env", "IGNORES_GATES=1", *operator
    ) as process:
        output, _ = process.communicate()
    assert (process.returncode, "1 with old states, which its lists do not allow" in output) == (3, True), (
        output
    )


@needs.proc
@pytest.mark.long
def test_the_plan_is_listed(tmp_path: Path) -> None:
    with running(tmp_path, "--test", "true", "--only", "kill", "--list", "--", *OPERATOR) as process:
        output, errors = process.communicate()
    assert (process.returncode, output.splitlines()) == (0, [KILL, "kill:create ConfigMap default/second"])
    assert "4 by --only" in errors


@needs.proc
@pytest.mark.long
def test_an_accepted_finding_does_not_fail(tmp_path: Path) -> None:
    flags = ("--test=true", "--only", KILL, "--known=known.json", "--accept", "--junit=junit.xml")
    with running(tmp_path, *flags, "--", *OPERATOR) as process:
        output, _ = process.communicate()
    assert (process.returncode, "1 finding (1 known) in 1 trial" in output) == (0, True), output
    assert json.loads((tmp_path / "known.json").read_text()) == {KILL: [MISSING]}
    assert ET.parse(tmp_path / "junit.xml").getroot().get("skipped") == "1"


@needs.proc
@pytest.mark.long
def test_ctrl_c_ends_a_test_that_hangs(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "started")
    with running(tmp_path, "--test", f"{DAEMON}; echo > started; sleep 600", "--", *OPERATOR) as process:
        (tmp_path / "started").read_text()
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate()
        assert (process.returncode, output.splitlines()[0], errors) == (130, "Interrupted.", "")


@needs.proc
@pytest.mark.long
def test_a_log_gets_progress_while_the_first_run_is_still_going(tmp_path: Path) -> None:
    (tmp_path / "pids").touch()
    with running(tmp_path, "--test", "sleep 600", "--", *OPERATOR, progress=1) as process:
        assert process.stderr is not None
        said = process.stderr.readline()
        process.send_signal(signal.SIGINT)
        process.communicate()
    assert said.startswith("After 1 s, 0 of ")


@needs.proc
@pytest.mark.long
def test_a_panic_is_printed_while_the_first_run_is_still_going(tmp_path: Path) -> None:
    operator = (*OPERATOR[:2], f"echo 'Observed a panic in reconciler: nil map'; {OPERATOR[2]}")
    with running(tmp_path, "--test", "sleep 600", "--", *operator) as process:
        assert process.stderr is not None
        said = process.stderr.readline()
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate()
    assert said == "Finding without faults: the operator recovers from a panic: nil map\n"
    assert "--replay baseline:panic" in output


@needs.proc
@pytest.mark.long
def test_an_operator_that_exits_at_once_is_reported(tmp_path: Path) -> None:
    with running(
        tmp_path, "--test", "true", "sh", "-c", "sleep 600 & echo $! > pids; echo no luck; exit 3"
    ) as process:
        assert process.communicate() == (
            "",
            "Error: the operator ends, even without faults: exit status 3\n  The operator's log:\n    no luck\n",
        )
        assert process.returncode == 2


@needs.proc
@pytest.mark.long
def test_a_missing_program_is_reported() -> None:
    with pytest.raises(ShakeSetupError, match="cannot start no-such-operator: No such file"):
        shake(["no-such-operator"], "true", nodes=0)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("-- operator", "give --test or --samples"),
        ("--test true", "give the operator's command once"),
        ("--test true --program a=operator operator", "give the operator's command once"),
        ("--test true --program operator", "--program takes IMAGE=COMMAND"),
        ("--test true --program a=b --program db", "a rule is IMAGE=COMMAND"),
        (
            "--test true --runtime containerd --host-image db operator",
            "host images need the runtime process or oci",
        ),
        ("--test true --budget soon operator", "budget must be a positive number"),
        ("--test true --ignore Site: operator", "give a kind, a field or both"),
        ("--test true --setup missing operator", "does not exist"),
        ("--test true --only kill --replay x operator", "leave out --only"),
        ("--test true --only kil operator", "did you mean kill"),
        ("--test true --only kill,fail operator", "there is no fault 'kill,fail'"),
        ("--test true --replay kil:x operator", "did you mean kill"),
        ("--test true --shard 5/4 operator", "as in 2/4"),
        ("--test true --list --junit x operator", "leave out --junit"),
        ("--test true --accept operator", "--accept needs --known"),
        ("--test true --known missing.json operator", "add --accept to create it"),
        ("--test true --known empty operator", "must be a JSON object"),
        ("--test true --junit missing/junit.xml operator", f"cannot write missing{os.sep}junit.xml"),
    ],
)
def test_invalid_flags_are_rejected(
    arguments: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("empty").touch()
    result = CliRunner().invoke(kube, ["shake", *arguments.split()])
    assert (result.exit_code, message in result.output) == (2, True), result.output
