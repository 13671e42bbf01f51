"""The tests in examples/ that use the clients of Go, Java, Rust and TypeScript pass."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.harness import REPOSITORY, missing

COMMANDS = {
    "go": ["go test -count=1 ."],
    "java": ["mvn --batch-mode --no-transfer-progress test"],
    "rust": ["cargo test --locked"],
    "typescript": ["npm ci --ignore-scripts --no-audit --no-fund", "npm test"],
}
BUILD_OUTPUT = shutil.ignore_patterns("target", "node_modules")


def install_kube(home: Path) -> Path:
    """Return a folder with the command ``kube``. Only it gets a new HOME, so that the toolchains keep their caches."""
    script = home / "bin" / "kube"
    script.parent.mkdir(parents=True)
    settings = [f"HOME={home}", f"XDG_CACHE_HOME={home / '.cache'}", f"PYTHONPATH={REPOSITORY}"]
    script.write_text(
        f'#!/bin/sh\nexec {shlex.join(["env", *settings, sys.executable, "-m", "kube.cli.main"])} "$@"\n'
    )
    script.chmod(0o755)
    return script.parent


@pytest.mark.long
@pytest.mark.timeout(3600)  # The first run downloads and compiles the client library.
@pytest.mark.skipif(sys.platform == "win32", reason="the command kube is a shell script here")
@pytest.mark.parametrize("language", COMMANDS)
def test_the_example_passes(language: str, tmp_path: Path) -> None:
    commands = [command.split() for command in COMMANDS[language]]
    if not shutil.which(toolchain := commands[0][0]):
        missing(toolchain, "not installed")
    project = shutil.copytree(REPOSITORY / "examples" / language, tmp_path / language, ignore=BUILD_OUTPUT)
    (tmp_path / "kubeconfig").touch()
    environment = {
        "CARGO_TARGET_DIR": str(REPOSITORY / ".cache" / "cargo"),
        **os.environ,
        "PATH": f"{install_kube(tmp_path / 'home')}{os.pathsep}{os.environ['PATH']}",
        "KUBECONFIG": str(tmp_path / "kubeconfig"),
    }
    for command in commands:
        assert subprocess.run(command, cwd=project, env=environment, check=False).returncode == 0, command
