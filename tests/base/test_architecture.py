"""``/version`` and the nodes name the architecture as Go does."""

import platform

import pytest

from kube.base.process.metrics import BUILD_INFO
from kube.base.version import get_go_architecture


@pytest.mark.parametrize(("machine", "name"), [("x86_64", "amd64"), ("AMD64", "amd64"), ("aarch64", "arm64")])
def test_the_platform_has_the_name_that_go_uses(
    machine: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert BUILD_INFO["platform"].endswith(f"/{get_go_architecture()}")
    monkeypatch.setattr(platform, "machine", lambda: machine)
    assert get_go_architecture() == name
