"""A program that repairs the directory attributes of an image. Usage: ``python inherit.py TARGET LAYER...``,
with the top layer first.

Some tools write layers that contain ``tmp/a`` but no entry for ``tmp``. overlayfs takes a directory's owner,
mode and extended attributes from the topmost layer, so ``/tmp`` would lose the attributes that it has in the
base image.

This program builds an extra top layer in TARGET with the correct attributes, and prints the number of
directories that it fixed. Unlike containerd, it does not edit the incomplete layer, because images with
different bases may share that layer.
"""

import json
import os
import stat
import sys
from pathlib import Path
from typing import Final

assert sys.platform == "linux"

_OVERLAY_XATTR_PREFIXES: Final = ("trusted.overlay.", "user.overlay.")

Attributes = tuple[int, int, int, dict[str, bytes]]
"""Mode, user, group and extended attributes."""


class UnpackedImageLayer:
    def __init__(self, path: Path) -> None:
        self._files = path / "fs"
        self.implied = frozenset(json.loads((path / "unpacked.json").read_bytes())["implied"])

    def has_directory(self, path: str) -> bool | None:
        """Returns whether this layer has a directory at ``path``. Returns None if a whiteout or a file in
        this layer hides that path in lower layers.
        """
        place = str(self._files)
        for part in path.strip("/").split("/"):
            place = f"{place}/{part}"
            try:
                mode = os.lstat(place).st_mode
            except FileNotFoundError:
                return False
            if not stat.S_ISDIR(mode):
                return None
        return True

    def read_file_attributes(self, path: str) -> Attributes:
        place = f"{self._files}{path}"
        status = os.lstat(place)
        names = [name for name in os.listxattr(place) if not name.startswith(_OVERLAY_XATTR_PREFIXES)]
        return (
            stat.S_IMODE(status.st_mode),
            status.st_uid,
            status.st_gid,
            {name: os.getxattr(place, name) for name in names},
        )


def get_actual_and_expected_dir_attrs(
    layers: list[UnpackedImageLayer], path: str
) -> tuple[Attributes, Attributes] | None:
    """Returns two sets of attributes (owner, mode, xattrs) for a directory: those that overlayfs shows, and
    those that it should have. Returns None if the directory is not visible in the merged layers.
    """
    found = []
    for layer in layers:
        has_folder = layer.has_directory(path)
        if has_folder is None:
            break
        if has_folder:
            found.append(layer)
    if not found:
        return None
    giver = next((layer for layer in found if path not in layer.implied), found[0])
    return found[0].read_file_attributes(path), giver.read_file_attributes(path)


def fix_directory_attributes(target: str, layers: list[UnpackedImageLayer]) -> int:
    """Finds the image's directories that have the wrong owner, mode or extended attributes, and creates them
    with the right ones under ``target``. Returns how many were wrong.
    """
    number = 0
    for path in sorted({path for layer in layers for path in layer.implied}):
        pair = get_actual_and_expected_dir_attrs(layers, path)
        if pair is not None and pair[0] != pair[1]:
            number += 1
            parts = path.split("/")
            for end in range(2, len(parts) + 1):
                _create_directory(target, layers, "/".join(parts[:end]))
    return number


def _create_directory(target: str, layers: list[UnpackedImageLayer], path: str) -> None:
    pair = get_actual_and_expected_dir_attrs(layers, path)
    if pair is None or os.path.lexists(target + path):
        return
    mode, user, group, extended = pair[1]
    os.mkdir(target + path)  # noqa: PTH102  # paths are strings here
    os.chown(target + path, user, group)
    os.chmod(target + path, mode)  # noqa: PTH101  # paths are strings here
    for name, value in extended.items():
        os.setxattr(target + path, name, value)


def main() -> None:
    target, *names = sys.argv[1:]
    print(fix_directory_attributes(target, [UnpackedImageLayer(Path(name)) for name in names]))  # noqa: T201  # the program's output


if __name__ == "__main__":
    main()
