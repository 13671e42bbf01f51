"""Runs every snippet and every command of the README and of the pages in docs/."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from string import Template

import pytest

from kube.bench.inputs.plan import Plan
from kube.client.documents import parse_manifest_documents
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.simulation.scenario.inputs.reader import read
from tests.e2e.harness import READY, REPOSITORY, first_kubectl, interrupt, kube, missing, said
from tests.platforms.home import home_variables
from tests.repetitions import sample
from tests.store.servers import DISTRO, Server, etcd_binary, free_port

DOCUMENTS = sorted([REPOSITORY / "README.md", *(REPOSITORY / "docs").rglob("*.md")])
MAKE_ONLY = re.compile(r"make (test|check|docs|format|install|bench|sim|mutants|clean)\b")
"""These commands run this test or take too long. The test only checks that the targets exist."""


@dataclass(frozen=True)
class Block:
    document: Path
    line: int
    language: str
    text: str

    @property
    def name(self) -> str:
        return f"{self.document.relative_to(REPOSITORY)}:{self.line}"

    @property
    def has_tests(self) -> bool:
        return re.search(r"^(async )?def test_", self.text, re.MULTILINE) is not None


def blocks(document: Path) -> Iterator[Block]:
    text = document.read_text(encoding="utf-8")
    for match in re.finditer(r"^```(\w+)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
        line = text.count("\n", 0, match.start()) + 2
        yield Block(document, line, match.group(1), match.group(2))


NAMED = re.compile(r"# (\w+\.py)\n")
"""The first line of a snippet that is a file of its own."""
SNIPPETS = [block for document in DOCUMENTS for block in blocks(document) if block.language == "python"]


def _is_simulation(text: str) -> bool:
    return re.search("^(nodes|pods|failures|images|workloads):", text, re.MULTILINE) is not None


YAML = [block for document in DOCUMENTS for block in blocks(document) if block.language == "yaml"]


@pytest.mark.parametrize("block", YAML, ids=lambda block: block.name)
def test_yaml_is_valid(block: Block, tmp_path: Path) -> None:
    data = block.text.encode()
    list(parse_manifest_documents(data))
    if block.document.name == "benchmarking.md":
        shutil.copy(REPOSITORY / "examples/benchmark/app.yaml", tmp_path)
        (tmp_path / "w.yaml").write_bytes(data)
        Plan(tmp_path / "w.yaml")
    elif "\nduration:" in f"\n{block.text}":
        read(data, block.name)
    elif _is_simulation(block.text):
        (tmp_path / "s.yaml").write_bytes(data)
        ClusterScript.read(tmp_path / "s.yaml")


def run(arguments: list[str], folder: Path, home: Path) -> None:
    done = subprocess.run(
        [sys.executable, *arguments],
        capture_output=True,
        text=True,
        check=False,
        cwd=folder,
        env={**os.environ, **home_variables(home)},
    )
    assert done.returncode == 0, done.stdout + done.stderr


def run_pytest(folder: Path) -> None:
    seeds = sample(["--kube-seeds=2"], of=[])
    run(
        ["-m", "pytest", "-q", *seeds, "-p", "no:cacheprovider", "--rootdir", str(folder), str(folder)],
        folder,
        folder,
    )


@pytest.mark.long
@pytest.mark.parametrize(
    "block", [pytest.param(block, id=block.name) for block in SNIPPETS if not NAMED.match(block.text)]
)
def test_python_snippet(block: Block, tmp_path: Path) -> None:
    """Runs a snippet as it stands: with pytest if it has tests, otherwise with Python."""
    script = tmp_path / "test_snippet.py"
    script.write_text(block.text)
    if block.has_tests:
        run_pytest(tmp_path)
    else:
        run([str(script)], REPOSITORY, tmp_path)


@pytest.mark.long
def test_files_that_pages_name(tmp_path: Path) -> None:
    """Readers copy them into one folder, and run all tests there in one process."""
    for block in SNIPPETS:
        if (name := NAMED.match(block.text)) and block.document.name != "kind.md":  # see test_kind.py
            assert not (tmp_path / name[1]).exists(), f"{block.name} has the name of another page's file"
            (tmp_path / name[1]).write_text(block.text)
    run_pytest(tmp_path)


def commands(block: Block) -> Iterator[tuple[str, list[str]]]:
    """Each command of a console block, with the lines that it should print."""
    lines = block.text.replace("\\\n", "").splitlines()
    starts = [number for number, line in enumerate(lines) if line.startswith("$ ")]
    for start_, end in zip(starts, [*starts[1:], len(lines)], strict=True):
        yield lines[start_][2:].split("  #")[0].rstrip(), lines[start_ + 1 : end]


GENERATED = re.compile(r"-[bcdfghjklmnpqrstvwxz2456789]{5}(?= |$)")
"""The random end of a pod's name."""
AGE = re.compile(r"\b(\d+[smh])+\b")
PORT = re.compile(r"(?<=127\.0\.0\.1:)\d+")


def form(line: str, *, ages: bool) -> str:
    """The parts of a line that are the same each time. ``ages``: whether its durations vary."""
    line = GENERATED.sub("-NAME", PORT.sub("PORT", line))
    return " ".join((AGE.sub("AGE", line) if ages else line).split())


def shows(printed: str, expected: list[str], *, ages: bool = True) -> bool:
    """Whether the expected lines occur in their order, perhaps with others between them. One that ends in …
    may continue.
    """
    lines = iter([form(line, ages=ages) for line in printed.splitlines()])
    return all(
        any(line.startswith(wanted[:-1]) if wanted.endswith("…") else line == wanted for line in lines)
        for wanted in (form(line, ages=ages) for line in expected)
    )


REAL = ("images.md", "real-nodes.md")
"""Pages about real containers, which test_real_containers runs."""
ELSEWHERE = (*REAL, "watching.md")
"""The pages whose commands have tests of their own."""
CONSOLE = [
    pytest.param(document, id=str(document.relative_to(REPOSITORY)))
    for document in DOCUMENTS
    if document.name not in ELSEWHERE and any(block.language == "console" for block in blocks(document))
]


@pytest.mark.long
@pytest.mark.parametrize("document", CONSOLE)
def test_commands(document: Path, tmp_path: Path) -> None:
    """Runs a page's commands in order, with one environment.

    ``kube up``, ``kube store serve``, ``kube store member`` and ``etcd`` run in the background until the page
    ends. The ports 23000 to 23999 are replaced by free ones.
    """
    kubectl_path = first_kubectl()
    home = tmp_path / "home"
    (home / "bin").mkdir(parents=True)
    (home / "bin" / "kubectl").symlink_to(Path(kubectl_path).resolve())
    environment = {
        **os.environ,
        **home_variables(home),
        "ETCDCTL_DIAL_TIMEOUT": f"{READY}s",
        "ETCDCTL_COMMAND_TIMEOUT": f"{READY}s",
        "PATH": f"{home / 'bin'}{os.pathsep}{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
    }
    running = serving = None
    members: list[subprocess.Popen[str]] = []
    etcds: list[Server] = []
    ports: dict[str, str] = {}
    try:
        for block in blocks(document):
            if block.language != "console":
                continue
            for written, expected in commands(block):
                command = re.sub(
                    r"(?<=127\.0\.0\.1:)23\d{3}",
                    lambda port: ports.setdefault(port[0], str(free_port())),
                    written,
                )
                server = command.removeprefix(".venv/bin/")
                if MAKE_ONLY.match(command):
                    target = command.split()[1]
                    assert f"\n{target}:" in (REPOSITORY / "Makefile").read_text(encoding="utf-8"), command
                elif re.match(r"(make|kube) up\b(?!.*--detach)", server):
                    assert running is None, "a document starts one cluster"
                    flags = [
                        str(REPOSITORY / each) if "examples/" in each else each
                        for each in shlex.split(server)[2:]
                    ]
                    running = kube(home, "up", "--port=0", *flags)
                    printed = [said(running, "ready at").string]
                    printed += [said(running, f"^{line.split()[0]}").string for line in expected[1:]]
                    assert shows("".join(printed), expected), printed
                elif command.startswith("etcd "):
                    etcds.append(etcd(command, home))
                elif server == "kube store serve":
                    (home / "bin" / "etcdctl").symlink_to(etcdctl())
                    serving = kube(home, "store", "serve", "--listen-client-urls", "http://127.0.0.1:0")
                    environment |= {
                        "ETCDCTL_API": "3",
                        "ETCDCTL_ENDPOINTS": said(serving, r"at (http://\S+)")[1],
                    }
                elif server.startswith("kube store member "):
                    members.append(kube(home, *Template(server).substitute(environment).split()[1:]))
                    said(members[-1], r"serves etcd's API at")
                elif match := re.fullmatch(r"export (\w+)=(.*)", command):
                    environment[match.group(1)] = match.group(2).replace("~", str(home))
                else:
                    _run(command, expected, environment)
    finally:
        for member in members:
            assert interrupt(member) == 0
        if serving is not None:
            assert interrupt(serving) == 0
        if running is not None:
            assert interrupt(running) == 0
        for each in etcds:
            each.kill()


def etcd(command: str, home: Path) -> Server:
    """A running etcd with its data in ``home``."""
    _, *arguments = command.replace("~", str(home)).split()
    url = arguments[arguments.index("--listen-client-urls") + 1]
    server = Server([str(etcd_binary(DISTRO)), *arguments], int(url.rpartition(":")[2]), home)
    server.start()
    return server


def etcdctl() -> Path:
    """The etcdctl that ``KUBE_TEST_ETCDCTL`` names, or the installed one."""
    path = os.environ.get("KUBE_TEST_ETCDCTL") or shutil.which("etcdctl")
    if not path:
        missing("etcdctl", "not installed, and KUBE_TEST_ETCDCTL names none")
    return Path(path or "").resolve()


LOOKS = re.compile(r"(\.venv/bin/)?(kubectl (get|logs|exec)|kube why|node) ")
"""Commands that only look. They are repeated until they show what is expected, because the cluster needs a moment."""


def _run(command: str, expected: list[str], environment: dict[str, str]) -> None:
    deadline = time.monotonic() + READY
    while True:
        done = subprocess.run(
            command,
            shell=True,
            executable=shutil.which("bash"),
            cwd=REPOSITORY,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=READY,
            check=False,
        )
        ages = not command.startswith("kube simulate ")
        if done.returncode == 0 and shows(done.stdout, expected, ages=ages):
            return
        assert LOOKS.match(command), f"{command}: {done.stdout}"
        assert time.monotonic() < deadline, f"{command}: {done.stdout}"
