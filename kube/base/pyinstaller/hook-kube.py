# ruff: noqa: N999  # PyInstaller looks for this file name
"""Names what PyInstaller's analysis can't find: the modules that are imported lazily, and the data files."""

from pathlib import Path

_ROOT = Path(__file__).parents[3]
_LEFT_OUT = {"__pycache__", "bundled", "pyinstaller"}
_FILES = [
    path
    for each in sorted((_ROOT / "kube").rglob("*"))
    if each.is_file() and _LEFT_OUT.isdisjoint((path := each.relative_to(_ROOT)).parts)
]

hiddenimports = [
    ".".join(each.with_suffix("").parts).removesuffix(".__init__") for each in _FILES if each.suffix == ".py"
]
datas = [(str(_ROOT / each), str(each.parent)) for each in _FILES]
