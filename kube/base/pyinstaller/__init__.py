"""The hook for PyInstaller, which finds it through the entry point ``pyinstaller40``."""

from pathlib import Path


def list_hook_directories() -> list[str]:
    return [str(Path(__file__).parent)]
