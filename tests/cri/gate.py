"""Tests with real namespaces, containers and networks run where the host allows the operations that they need."""

import os
import subprocess
import sys
from functools import cache
from typing import NoReturn

import pytest

from kube.cri.host.user_namespace import UNSHARE_USER_OPTIONS


def refuse(reason: object) -> NoReturn:
    """Skip the test because an operation is impossible here, or fail it if REQUIRE_NODE is set."""
    if os.environ.get("REQUIRE_NODE"):
        pytest.fail(f"REQUIRE_NODE is set, but {reason}")
    pytest.skip(str(reason))


def require_user_namespaces() -> None:
    """Refuse the test unless this user is root, or can become root in a user namespace with subordinate IDs."""
    if sys.platform != "linux":
        refuse("only Linux has namespaces")
    if os.geteuid() and (reason := _why_unshare_fails()):
        refuse(reason)


@cache
def _why_unshare_fails() -> str:
    done = subprocess.run(
        ["env", "unshare", *UNSHARE_USER_OPTIONS, "true"], capture_output=True, text=True, check=False
    )
    return done.stderr.strip() if done.returncode else ""
