"""``kube store serve`` as users run it, in a separate process."""

import asyncio
import json
import os
import socket
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kube.base.extras import build_pip_install_command
from kube.cli.errors import CommandError
from kube.cli.store.serving import parse_etcd_duration, parse_listen_urls
from kube.etcd.urls import Address
from tests.e2e.harness import REPOSITORY, interrupt, kube, said
from tests.etcd.server.certificates import Authority
from tests.etcd.server.conftest import Etcdctl, etcdctl_binary


@contextmanager
def serving(home: Path, *arguments: str, url: str = "http://127.0.0.1:0") -> Iterator[dict[str, object]]:
    """Runs the server and returns its announced facts. At the end, its exit code must be 0."""
    command = ("store", "serve", "--listen-client-urls", url, "--output", "json")
    process = kube(home, *command, *arguments)
    try:
        yield json.loads(said(process, r"^\{.*\}$")[0])
    finally:
        code = interrupt(process)
    assert code == 0


def refusal(*arguments: str, module: str = "") -> str:
    """The single line of its error message. ``module`` is a package that is not installed."""
    script = f"import sys\nsys.modules[{module!r}] = None\nfrom kube.cli.main import main\nmain()"
    command = [sys.executable, "-c", script] if module else [sys.executable, "-m", "kube.cli.main"]
    done = subprocess.run(
        [*command, "store", "serve", *arguments],
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
        env={**os.environ, "PYTHONPATH": str(REPOSITORY)},
    )
    assert done.returncode in {1, 2}
    assert "Traceback" not in done.stderr
    return done.stderr.strip().splitlines()[-1]


@pytest.mark.long
async def test_data_survives_a_restart(tmp_path: Path) -> None:
    data = str(tmp_path / "data")
    for wanted in ("", "k\nv\n"):
        with serving(tmp_path, "--data-dir", data) as facts:
            [endpoint] = facts["endpoints"]  # type: ignore[misc]  # a list of one
            assert (facts["dataDir"], facts["replicas"]) == (data, 1)
            etcdctl = Etcdctl(etcdctl_binary("3.5"), endpoint)
            assert (await etcdctl("member", "list")).out == f"1, started, default-1, , {endpoint}, false\n"
            assert (await etcdctl("get", "k")).out == wanted
            assert (await etcdctl("put", "k", "v")).out == "OK\n"


@pytest.mark.long
def test_the_data_directory_can_come_from_etcds_variable(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("ETCD_DATA_DIR", str(tmp_path / "data"))
    with serving(tmp_path) as facts:
        assert facts["dataDir"] == str(tmp_path / "data")


@pytest.mark.long
def test_a_later_start_needs_no_number_of_replicas(tmp_path: Path) -> None:
    for flags in (("--replicas", "3"), ()):
        with serving(tmp_path, "--data-dir", str(tmp_path / "data"), *flags) as facts:
            assert facts["replicas"] == 3


def test_status_pages_are_served_on_their_own_port(tmp_path: Path) -> None:
    with serving(tmp_path, "--listen-metrics-urls", "http://127.0.0.1:0", "--replicas", "3") as facts:
        [url] = facts["metrics"]  # type: ignore[misc]  # as above
        with urllib.request.urlopen(f"{url}/health", timeout=10) as answer:
            assert json.load(answer) == {"health": "true", "reason": ""}


@pytest.fixture
def short_path() -> Iterator[Path]:
    """The path of a Unix socket may have about 100 bytes, which ``tmp_path`` can exceed."""
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder)


@pytest.mark.long
async def test_unix_sockets_are_created_and_removed(tmp_path: Path, short_path: Path) -> None:
    path, pages = short_path / "store", short_path / "pages"
    with socket.socket(socket.AF_UNIX) as killed:
        killed.bind(str(path))  # the socket of a store that was killed
    with serving(
        tmp_path, "--listen-metrics-urls", f"unix://{pages}", url=f"unix://{path},http://127.0.0.1:0"
    ) as facts:
        assert facts["endpoints"][0] == f"unix://{path}"  # type: ignore[index]  # a list
        for version in ("3.4", "3.5"):
            etcdctl = Etcdctl(etcdctl_binary(version), f"unix://{path}")
            assert (await etcdctl("put", "k", "v")).out == "OK\n"
        reader, writer = await asyncio.open_unix_connection(pages)
        writer.write(b"GET /readyz HTTP/1.1\r\n\r\n")
        assert (await reader.read()).endswith(b"\r\n\r\nok\n")
        writer.close()
        assert "Address already in use" in refusal("--listen-client-urls", f"unix://{path}")
        save = ("-m", "kube.cli.main", "store", "snapshot", "save", tmp_path / "backup", "--endpoint")
        saving = await asyncio.create_subprocess_exec(sys.executable, *save, f"unix://{path}")
        assert await saving.wait() == 0
    assert not path.exists()
    assert not pages.exists()


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "line"),
    [
        pytest.param(
            ["--listen-client-urls", f"unix://{__file__}"], "the path exists and is not a socket", id="a file"
        ),
        pytest.param(["--listen-client-urls", "unix://"], "'unix://' names no file", id="no path"),
        pytest.param(
            ["--listen-client-urls", "localhost:1"],
            "--listen-client-urls: 'localhost:1' is not a URL: write http://HOST:PORT",
            id="no URL",
        ),
        pytest.param(
            ["--listen-client-urls", "https://127.0.0.1:0"],
            "give --cert-file and --key-file",
            id="no certificate",
        ),
        pytest.param(
            ["--listen-client-urls", "http://203.0.113.1:1"],
            "cannot listen at 203.0.113.1:1: Cannot assign requested address; choose another address with --listen-client-urls",
            id="somebody else's address",
        ),
        pytest.param(
            ["--auto-compaction-retention", "often"], "'often' is not a duration: write 1h", id="no duration"
        ),
        pytest.param(
            ["--auto-compaction-mode", "revision", "--auto-compaction-retention", "1h"],
            "'1h': with mode revision, give a number",
            id="no number",
        ),
        pytest.param(
            ["--grpc-keepalive-min-time", "soon"], "'soon' is not a duration", id="no duration between pings"
        ),
        pytest.param(["--replicas", "2"], "'2' is not one of '1', '3', '5'", id="even replicas"),
        pytest.param(["--listen-client-urls", ""], "is empty: give http://HOST:PORT", id="nowhere"),
        pytest.param(
            ["--client-cert-auth"],
            "certificates are given, but --listen-client-urls has no https:// URL",
            id="certificates for plain text",
        ),
        pytest.param(
            ["--advertise-client-urls", "me"],
            "--advertise-client-urls: 'me' is not a URL",
            id="no URL to tell",
        ),
        pytest.param(["--cert-file", "nowhere"], "'nowhere' does not exist", id="no file"),
    ],
)
def test_invalid_serve_options_are_rejected(arguments: list[str], line: str) -> None:
    free = [] if "--listen-client-urls" in arguments else ["--listen-client-urls", "http://127.0.0.1:0"]
    assert line in refusal(*arguments, *free)


@pytest.mark.long
async def test_the_store_serves_tls(tmp_path: Path) -> None:
    """With the flags of etcd, and a loop that is not asyncio's own."""
    authority = Authority(tmp_path, "authority")
    certificate, key = authority.pair("server")
    flags = [
        "--cert-file",
        str(certificate),
        "--key-file",
        str(key),
        "--trusted-ca-file",
        str(authority.file),
    ]
    url = f"https://127.0.0.1:0,unixs://{tmp_path}/store"
    with serving(tmp_path, *flags, "--client-cert-auth", url=url) as facts:
        endpoint, _ = facts["endpoints"]  # type: ignore[misc]  # two
        certificate, key = authority.pair("client")
        ca, pair = ["--cacert", str(authority.file)], ["--cert", str(certificate), "--key", str(key)]
        assert (await Etcdctl(etcdctl_binary("3.5"), endpoint, *ca, *pair)("put", "k", "v")).out == "OK\n"
        stranger = Etcdctl(etcdctl_binary("3.5"), endpoint, *ca, "--command-timeout=1s", "--dial-timeout=1s")
        assert (await stranger("get", "k")).code == 1


def test_invalid_certificates_are_rejected(tmp_path: Path) -> None:
    (tmp_path / "x").write_text("x")
    pair = ["--cert-file", str(tmp_path / "x"), "--key-file", str(tmp_path / "x")]
    assert "no certificate in PEM form" in refusal("--listen-client-urls", "https://127.0.0.1:0", *pair)


def test_without_the_extra_the_command_that_installs_it_is_named() -> None:
    line = refusal(module="google.protobuf")
    assert line == f"Error: etcd's gRPC API needs protobuf: {build_pip_install_command('protobuf')}"


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("1h", 3600),
        ("90s", 90),
        ("1h30m", 5400),
        ("2", 7200),
        ("0", 0),
        ("10m5s", 605),
        ("1.5h", 5400),
        ("1s500ms", 1.5),
        ("500ms1s", 1.5),
        ("1.h", 3600),
    ],
)
def test_duration_flags_are_parsed(text: str, wanted: float) -> None:
    assert parse_etcd_duration(text) == wanted


@pytest.mark.parametrize("text", ["", "h", "1x", "-1h", "1d", "\u00b2", "5s1"])
def test_an_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(CommandError, match="is not a duration"):
        parse_etcd_duration(text)


def test_url_flags_are_parsed() -> None:
    found = parse_listen_urls("http://127.0.0.1:1, https://[::1]:2", "--flag")
    assert found == [Address(False, "127.0.0.1", 1), Address(True, "::1", 2)]
