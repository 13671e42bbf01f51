"""Renders kustomizations and Helm charts with the user's own kubectl and helm."""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from kube.base.version import KUBERNETES_GIT_VERSION

_KUSTOMIZATIONS: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_HELM_OPTIONS: Final = (
    "--namespace=default",
    "--include-crds",
    "--skip-tests",
    f"--kube-version={KUBERNETES_GIT_VERSION}",
)


def find_render_command(source: Any, release: str, *helm_options: str) -> Sequence[str]:
    """Returns () unless ``source`` is the path of a kustomization or a chart."""
    # ``source`` may be a long YAML string. Path.exists would raise for it, but os.path.exists does not.
    if not isinstance(source, str | os.PathLike) or not os.path.exists(source):  # noqa: PTH110
        return ()
    path = Path(source).absolute()
    if any((path / name).is_file() for name in _KUSTOMIZATIONS):
        return "kubectl", "kustomize", str(path)
    if (path / "Chart.yaml").is_file() or path.suffix == ".tgz":
        return "helm", "template", release, *_HELM_OPTIONS, *helm_options, str(path)
    return ()


def render(command: Sequence[str]) -> tuple[bytes, str]:
    """Returns the manifests, and their name for messages. Raises OSError."""
    program, path = " ".join(command[:2]), command[-1]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)  # noqa: S603  # runs the user's kubectl or helm
    except FileNotFoundError:
        raise OSError(f"{path} needs {command[0]}: install it, or give the rendered manifests") from None
    if done.returncode:
        raise OSError(f"{program} {path}: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout, f"the output of {program} for {path}"
