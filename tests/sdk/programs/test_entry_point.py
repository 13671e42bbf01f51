"""What ``kube program`` makes of ``MODULE:NAME``."""

import logging
import os
import signal
import sys
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from kube.cri.programs.control import CONTROL_VARIABLE, MOUNTS_VARIABLE
from kube.sdk.programs import container
from kube.sdk.programs.container import run_program
from kube.sdk.programs.entry_point import load_entry_point

SOURCE = """
from aiohttp import web
aiohttp = web.Application()
def wsgi(environment, respond): pass
async def asgi(scope, receive, send): pass
def nothing(): pass
def number(): return 3
async def main(): return 4
async def connect(pod): pod.client
async def run(pod): return len(pod.path("/data").name) + pod.port(1)
"""


@pytest.fixture(autouse=True)
def module(tmp_path, monkeypatch):
    (tmp_path / "shop.py").write_text(SOURCE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(container, "prepare_interpreter", Mock())  # see test_usual_servers.py
    handler = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, handler)


@pytest.mark.parametrize(
    ("target", "outcome"),
    [
        ("shop.py:nothing()", "^0$"),
        ("shop.py:number()", "^3$"),
        ("shop.py:main()", "^4$"),
        ("shop.py:run", "^5$"),
        ("shop.py:main", "^4$"),
        ("shop.py:number(web)", "only literals"),
        ("shop.py:web", "neither a function"),
        ("shop.py:a-b", "name the program as"),
        ("shop", "name the program as"),
    ],
)
def test_a_program_exits_with_its_code_or_an_explanation_and_no_traceback(target, outcome, capsys):
    with pytest.raises(SystemExit, match=outcome):
        run_program(target, ())
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("name", "host", "args", "address"),
    [
        ("aiohttp", "::", "", ("::", 8000)),
        ("wsgi", "0.0.0.0", "--host ::1 --port 1", ("::1", 1)),
        ("asgi", "127.0.0.1", "--host ::1 --reload", ("127.0.0.1", 8000)),
    ],
)
async def test_an_application_takes_its_address_from_the_arguments(name, host, args, address, caplog):
    async def serve(_, port, threads):
        served.append((pod.host, port))

    served = []
    pod = SimpleNamespace(
        host=host, args=args.split(), environment={}, logger=logging.getLogger(), serve=serve
    )
    await load_entry_point(f"shop.py:{name}")(pod)
    assert served == [address]
    assert ("are ignored" in caplog.text) == ("--reload" in args)


@pytest.mark.parametrize(("environment", "threads"), [({}, 2), ({"WSGI_THREADS": "8"}, 8)])
async def test_the_variable_for_threads_overrides_the_argument(environment, threads):
    pod = SimpleNamespace(host="::", args=["--threads=2"], environment=environment, serve=AsyncMock())
    await load_entry_point("shop.py:wsgi")(pod)
    assert pod.serve.call_args.kwargs == {"threads": threads}


def test_in_a_real_container_a_kubeconfig_replaces_the_token(tmp_path, monkeypatch):
    (tmp_path / "config").write_text("""
current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: "http://127.0.0.1:1"}}]
users: [{name: a, user: {}}]
""")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.setenv(MOUNTS_VARIABLE, "{}")
    with pytest.raises(SystemExit, match=r"^0$"):
        run_program("shop.py:connect", ())


def test_a_sigterm_after_the_end_of_a_program_is_ignored():
    with pytest.raises(SystemExit, match=r"^4$"):
        run_program("shop.py:main()", ())
    signal.raise_signal(signal.SIGTERM)


@pytest.mark.parametrize("system", ["posix", "nt"])
def test_only_on_windows_a_thread_asks_the_node_when_to_terminate(system, monkeypatch):
    node, threading = Mock(call_blocking=lambda _: ("web", "default", "app", "")), Mock()
    monkeypatch.setenv(CONTROL_VARIABLE, "key")
    monkeypatch.setattr(container, "os", SimpleNamespace(name=system, environ=os.environ))
    monkeypatch.setattr(container, "ControlClient", lambda _: node)
    monkeypatch.setattr(container, "threading", threading)
    with pytest.raises(SystemExit, match=r"^4$"):
        run_program("shop.py:main()", ())
    assert threading.Thread.called == (system == "nt")
