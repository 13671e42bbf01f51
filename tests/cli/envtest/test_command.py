"""``kube envtest --dir --layout`` writes the programs where each tool looks, and replaces no real program."""

import re
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from kube.cli.main import kube

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the programs are shell scripts")


def run(root: Path, *options: str, has_kubectl: bool = True) -> Result:
    (root / "path").mkdir(exist_ok=True)
    if has_kubectl:
        (root / "path/kubectl").touch(0o755)
    return CliRunner().invoke(
        kube, ["envtest", "--dir", str(root), *options], env={"PATH": str(root / "path")}
    )


@pytest.mark.parametrize(
    ("layout", "pattern"),
    [
        ("plain", r"\."),
        ("setup-envtest", r"k8s/1\.37\.2-(linux|darwin)-\w+"),
        ("kube-api-test", r"k8s/1\.37\.2-(linux|darwin)-\w+"),
        ("download-binary-assets", r"1\.37\.2-(linux|darwin)-\w+"),
    ],
)
def test_each_layout_has_all_programs_and_can_be_written_again(
    tmp_path: Path, layout: str, pattern: str
) -> None:
    for _ in range(2):
        folder = Path(run(tmp_path, "--layout", layout, "--kubernetes-version", "v1.37.2").output.strip())
        assert re.fullmatch(pattern, str(folder.relative_to(tmp_path)))
        assert all((folder / name).is_file() for name in ("etcd", "kube-apiserver", "kubectl"))


def test_real_programs_are_kept_and_named(tmp_path: Path) -> None:
    real = tmp_path / "k8s/1.37.9-linux-amd64"
    real.mkdir(parents=True)
    (real / "kube-apiserver").write_bytes(b"\x7fELF")
    assert f"{real} has the real programs" in run(tmp_path, "--layout", "setup-envtest").output
    assert "kube-apiserver is another program" in run(real).output
    assert (real / "kube-apiserver").read_bytes() == b"\x7fELF"


def test_a_missing_kubectl_does_not_bring_the_real_programs_back(tmp_path: Path) -> None:
    done = run(tmp_path, "--layout", "download-binary-assets", has_kubectl=False)
    assert (Path(done.output.strip()) / "kubectl").is_file()
    assert "put kubectl on the PATH" in run(tmp_path, "--layout", "kube-api-test", has_kubectl=False).output
