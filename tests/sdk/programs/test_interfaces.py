"""The forms of applications that uvicorn, gunicorn, Flask and aiohttp load."""

import signal
import sys
from unittest.mock import Mock

import pytest

from kube import ImageRule, PodProgram
from kube.cri.interface import ContainerConfig
from kube.cri.programs.entry_points import build_rule_environment
from kube.sdk.programs import container
from kube.sdk.programs.serving import accepts_arguments, is_aiohttp_application

SOURCE = """
import asyncio, functools
from aiohttp import web
def decorate(function): return lambda *args, **options: function(*args, **options)
class Middleware:
    def __init__(self, app): self.app = app
    def __call__(self, *args): return self.app(*args)
def wsgi(env, respond): print("wsgi")
def optional(environ, start_response=None, extra=None): print("wsgi")
async def asgi(scope, receive, send): print("asgi")
class Asgi2:
    def __init__(self, scope): pass
    async def __call__(self, receive, send): print("asgi")
@decorate
async def coroutine(context): print("coroutine")
def opaque(*args): return wsgi(*args)
async def opaque_asgi(*args): await asgi(*args)
async def failing(pod): raise KeyError
def failing_plain(pod): raise KeyError
werkzeug = functools.wraps(lambda request: None)(decorate(wsgi))
decorated, layers, decorated_asgi = decorate(wsgi), Middleware(decorate(wsgi)), decorate(asgi)
def create_app(url=None, debug=False): return wsgi if url in (None, "sqlite:///a") else None
decorated_factory = decorate(create_app)
def on_loop(): return print("called") or asyncio.get_running_loop() and asgi
def own_loop(): return asyncio.run(asyncio.sleep(0, wsgi))
async def init(words): return web.Application()
async def runner(): return web.AppRunner(web.Application())
"""


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    async def serve(_, app, *__, **___):
        if is_aiohttp_application(app):
            sys.stdout.write("aiohttp")
        elif accepts_arguments(app, 3):
            await app({}, None, None)
        else:
            app({}, None)

    def run_target(target, interface):
        rule = ImageRule(image="web", app=target, interface=interface)
        for name, value in build_rule_environment(rule, ContainerConfig("main", "web", ""), {}).items():
            monkeypatch.setenv(name, value)
        with pytest.raises(SystemExit) as exited:
            container.run_program(target, ())
        return exited.value.code, *capsys.readouterr()

    package = tmp_path / "app_forms"
    package.mkdir()
    (package / "__init__.py").write_text(SOURCE)
    (package / "main.py").write_text("from . import wsgi; print(__name__)")
    (package / "eager.py").write_text("from . import asgi, asyncio; asyncio.get_running_loop()")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(container, "prepare_interpreter", Mock())
    monkeypatch.setattr(PodProgram, "serve", serve)
    handler = signal.getsignal(signal.SIGTERM)
    yield run_target
    signal.signal(signal.SIGTERM, handler)
    for name in ("app_forms", "app_forms.main", "app_forms.eager"):
        sys.modules.pop(name, None)


@pytest.mark.parametrize(
    ("target", "interface", "output"),
    [
        (":decorated", "auto", "wsgi"),
        (":layers", "auto", "wsgi"),
        (":werkzeug", "auto", "wsgi"),
        (":optional", "auto", "wsgi"),
        (":opaque", "wsgi", "wsgi"),
        (":decorated_asgi", "auto", "asgi"),
        (":Asgi2", "auto", "asgi"),
        (":coroutine", "auto", "coroutine"),
        (":create_app", "auto", "wsgi"),
        (":create_app", "wsgi", "wsgi"),
        (":decorated_factory", "auto", "wsgi"),
        (':create_app("sqlite:///a", debug=True)', "auto", "wsgi"),
        (":on_loop()", "auto", "called called asgi"),
        (":on_loop", "asgi", "called asgi"),
        (":own_loop()", "auto", "wsgi"),
        (":init", "aiohttp", "aiohttp"),
        (":runner", "auto", "aiohttp"),
        (".eager:asgi", "auto", "asgi"),
        ("/main.py:wsgi", "auto", "app_forms.main wsgi"),
    ],
)
def test_each_form_is_called_as_its_server_would(run, target, interface, output):
    code, printed, errors = run(f"app_forms{target}", interface)
    assert (code, printed.split()) == (0, output.split()), errors


@pytest.mark.parametrize(("name", "interface"), [("opaque", "auto"), ("init", "auto"), ("wsgi", "asgi")])
def test_a_wrong_guess_or_interface_fails_and_names_the_field(run, name, interface):
    code, _, errors = run(f"app_forms:{name}", interface)
    assert code
    assert "set interface in its rule" in f"{code}{errors}"


@pytest.mark.parametrize(
    ("name", "may_be_application"), [("failing", False), ("failing_plain", True), ("opaque_asgi", True)]
)
def test_an_error_names_the_interface_only_if_the_function_may_be_an_application(
    run, name, may_be_application
):
    code, _, errors = run(f"app_forms:{name}", "auto")
    assert code
    assert ("set interface in its rule" in errors) == may_be_application


@pytest.mark.usefixtures("run")
def test_an_unknown_interface_in_the_environment_is_refused(monkeypatch):
    monkeypatch.setenv("KUBE_PROGRAM_INTERFACE", "cgi")
    with pytest.raises(SystemExit, match=r"KUBE_PROGRAM_INTERFACE is one of .*, not cgi"):
        container.run_program("app_forms:wsgi", ())
