"""``module:name`` behaves as under its usual server. Each test also runs on that server."""

import os
import shutil
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from importlib.util import find_spec
from pathlib import Path

import pytest

from kube.cri.programs.ports import PortPool, has_listener
from tests.e2e.harness import missing, wait_until
from tests.platforms import needs

pytestmark = [pytest.mark.long, needs.signals]

OURS = "-P -m kube program shop:{} --host 127.0.0.1 --port {{port}}"
SERVERS = {
    "asgi": OURS.format("create_asgi"),
    "asgi-uvicorn": "-m uvicorn --factory shop:create_asgi --port {port}",
    "wsgi": OURS.format("create_wsgi(threads=12) --threads 12"),
    "wsgi-gunicorn": "-m gunicorn shop:create_wsgi(threads=12) --threads 12 --bind 127.0.0.1:{port}",
    "aiohttp": OURS.format("create_aiohttp"),
    "aiohttp-web": "-m aiohttp.web -H 127.0.0.1 -P {port} shop:create_aiohttp",
}


@pytest.fixture
def project(tmp_path):
    shutil.copy(Path(__file__).with_name("usual_applications.py"), tmp_path / "shop.py")
    (tmp_path / "kube.py").write_text("NAME = 'own module'")
    return tmp_path


@contextmanager
def serve(command, project):
    with closing(PortPool()) as ports, (project / "log").open("wb") as log:
        port = ports.allocate()
        words = [sys.executable, "-u", *command.format(port=port).split()]
        variables = os.environ | {"HOME": str(project)}
        with subprocess.Popen(words, cwd=project, env=variables, stdout=log, stderr=log) as process:
            try:
                wait_until(lambda: has_listener(port) or process.poll() is not None)
                assert process.poll() is None, (project / "log").read_text()
                yield process, port
            finally:
                process.kill()


def fetch(port, path, body=None, size=None):
    with closing(HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        connection.request("POST" if body else "GET", path, body)
        with connection.getresponse() as response:
            if body:
                time.sleep(0.3)  # a slow reader
            return response.status, response.read(size)


@pytest.mark.parametrize("name", SERVERS)
def test_imports_factories_logs_streams_and_shutdown(name, project):
    is_wsgi = name.startswith("wsgi")
    if is_wsgi and not (find_spec("flask") and find_spec("gunicorn")):
        missing("gunicorn", "install the extra dev-libraries")
    read_log = (project / "log").read_text
    with serve(SERVERS[name], project) as (process, port), ThreadPoolExecutor(12) as pool:
        assert fetch(port, "/") == (200, b"own module")
        assert fetch(port, "/fail")[0] == 500
        with socket.create_connection(("127.0.0.1", port)) as cut:
            cut.sendall(b"POST /echo HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n")
        chunks = [os.urandom(100_000) for _ in range(100)]
        assert fetch(port, "/echo", iter(chunks)) == (200, b"".join(chunks))
        for _ in range(13):
            assert fetch(port, "/events", size=5) == (200, b"tick\n")
        wait_until(lambda: read_log().count("stream closed\n") == 13)
        if is_wsgi:
            assert {status for status, _ in pool.map(fetch, [port] * 12, ["/together"] * 12)} == {200}
        slow = pool.submit(fetch, port, "/slow")
        wait_until(lambda: "slow began\n" in read_log())
        process.terminate()
        assert slow.result() == (200, b"finished")
        process.wait(120)
    log = read_log()
    assert log.count("order placed\n") == log.count("cleaned up\n") == 1
    assert "ZeroDivisionError" in log
    assert "got 3\n" not in log
    assert ('"GET / HTTP/1.1" 200' in log) != is_wsgi


@pytest.mark.parametrize(
    "command",
    [["-c", "import shop, sys; sys.exit(shop.main())"], ["-P", "-m", "kube", "program", "shop:main"]],
    ids=["script", "ours"],
)
def test_a_main_function_runs_as_a_console_script(command, project):
    words = [sys.executable, *command, "--queue", "mail"]
    done = subprocess.run(words, cwd=project, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (1, "no such queue\n")
    assert done.stdout == "['own module', '--queue', 'mail']\n"
