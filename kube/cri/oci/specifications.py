"""Stores OCI specs on a tmpfs instead of on disk, because environment variables and arguments may contain
Secrets.

crun and runc find each spec through a symlink in the container's bundle.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from kube.cri.machine import NodeLinuxNamespaces
from kube.cri.oci import image_files, raw_bytes

SPECS_DIR: Final = Path("/run/specifications")
"""The tmpfs directory on the node that holds the specs, with a subdirectory for each container."""
CONFIG: Final = "config.json"
_ORIGINAL_SPEC_FILE: Final = "original.json"
"""The file that keeps the unchanged process spec, if the spec has non-UTF-8 bytes."""


def write_oci_spec(
    machine: NodeLinuxNamespaces, container_id: str, name: str, content: Mapping[str, Any], link: Path
) -> Path:
    """Writes a spec to the node's tmpfs and returns the file's host path. Raises OSError.

    - ``name``: the file name. ``config.json`` holds a full OCI spec, and any other file a process spec.
    - ``link``: where to create a symlink to the file.

    Mount the container's root file system first.
    """
    inside = SPECS_DIR / container_id / name
    file = machine.to_host_path(inside)
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        file.write_bytes(msgspec.json.encode(content))
    except UnicodeEncodeError:
        # config.json gets a rewritten spec, so keep the original too.
        if name == CONFIG:
            file.with_name(_ORIGINAL_SPEC_FILE).write_text(json.dumps(content["process"]), "ascii")
        bundle = next(each for each in link.resolve().parents if each.name == container_id)
        file.write_bytes(_encode_spec_with_non_utf8_bytes(content, machine.to_host_path(bundle / "rootfs")))
    link.symlink_to(inside)
    return file


def _encode_spec_with_non_utf8_bytes(content: Mapping[str, Any], root: Path) -> bytes:
    """Encodes an OCI spec that contains non-UTF-8 bytes, which JSON can't hold. A shell wrapper restores them
    in the container. If the image has no shell, they become U+FFFD, as in containerd.
    """
    if image_files.resolve_in_root(root, raw_bytes.SHELL).is_file():
        process = raw_bytes.wrap_in_shell_for_non_utf8_bytes(content.get("process", content))
        content = {**content, "process": process} if "process" in content else process
    text = json.dumps(content, ensure_ascii=False)
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "replace").encode()


def load_process_spec(machine: NodeLinuxNamespaces, bundle: Path) -> Mapping[str, Any]:
    """Loads the ``process`` section of the OCI spec of a container that an earlier run of this program
    created. Returns an empty mapping if the node has stopped since then. Raises OSError.
    """
    link = bundle / CONFIG
    try:
        spec: dict[str, Any] = msgspec.json.decode(
            (machine.to_host_path(link.readlink()) if link.is_symlink() else link).read_bytes()
        )
    except FileNotFoundError, msgspec.DecodeError:
        return {}
    if not link.is_symlink():  # an older release wrote this spec to disk, so move it to the tmpfs
        link.unlink()
        write_oci_spec(machine, bundle.name, CONFIG, spec, link)
    original = machine.to_host_path(SPECS_DIR / bundle.name / _ORIGINAL_SPEC_FILE)
    process: Mapping[str, Any] = json.loads(original.read_bytes()) if original.exists() else spec["process"]
    return process
