"""The pause image, which only sleeps and thereby keeps a pod's namespaces alive.

The image is built from the host's busybox, so that a node can start without a registry.
"""

import json
import shutil
import tarfile
from hashlib import sha256
from io import BytesIO
from pathlib import Path
from platform import machine
from typing import Any, Final

PAUSE: Final = "localhost/pause:1"
_ELF_HEADER_SCAN_BYTES: Final = 2048
_ARCHITECTURES: Final = frozendict({"x86_64": "amd64", "aarch64": "arm64"})


def has_static_busybox() -> bool:
    """Returns whether the host's busybox is statically linked, which is required because the pause image has
    no libraries. A binary counts as static if it names no dynamic loader.
    """
    path = shutil.which("busybox")
    return path is not None and b"/ld-" not in Path(path).read_bytes()[:_ELF_HEADER_SCAN_BYTES]


def write_pause_image(target: Path) -> None:
    """Writes the pause image in the ``docker save`` format."""
    program = Path(shutil.which("busybox") or "busybox").read_bytes()
    layer = _build_tar({"bin/busybox": program})
    config = {
        "architecture": _ARCHITECTURES.get(machine(), machine()),
        "os": "linux",
        "config": {"Entrypoint": ["/bin/busybox", "sleep", "2147483647"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [PAUSE], "Layers": ["layer.tar"]}]
    files = {"layer.tar": layer, "config.json": _encode_json(config), "manifest.json": _encode_json(manifest)}
    target.write_bytes(_build_tar(files))


def _build_tar(files: dict[str, bytes]) -> bytes:
    output = BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(data), 0o755
            archive.addfile(member, BytesIO(data))
    return output.getvalue()


def _encode_json(value: Any) -> bytes:
    return json.dumps(value).encode()
