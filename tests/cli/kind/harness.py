"""Runs the programs of ``kube kind`` in a home directory of their own."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

from kube.cri.runtimes import check_runtime
from tests.cri.gate import refuse


def require_runtime(name: str) -> None:
    works, finding = asyncio.run(check_runtime(name))
    if not works:
        refuse(finding)


class Shell:
    """Its ``docker`` is a script that records its arguments, and saves the file ``image.tar``."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.kubeconfig = home / "config"
        self.kubeconfig.touch()
        docker = home / "docker"
        docker.write_text('#!/bin/sh\necho "$@" >>~/calls\n[ "$1" != save ] || cp ~/image.tar "$3"\n')
        docker.chmod(0o755)
        self.environment = {
            **os.environ,
            "HOME": str(home),
            "KUBECONFIG": str(self.kubeconfig),
            "KUBE_IMAGE_DIR": str(home / "images"),
            "PATH": os.pathsep.join((str(home), str(Path(sys.executable).parent), os.environ["PATH"])),
        }

    def install(self, options: str) -> None:
        self.environment["PATH"] = (
            f"{self.run(f'kube kind {options}').stdout.strip()}:{self.environment['PATH']}"
        )

    def run(self, command: str, stdin: str = "", code: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            ["sh", "-c", command],
            input=stdin,
            env=self.environment,
            cwd=self.home,
            capture_output=True,
            encoding="utf-8",
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        assert "Traceback" not in done.stderr
        return done
