"""Files of volumes change all at once."""

import errno
import os
from pathlib import Path, PureWindowsPath
from types import SimpleNamespace

import pytest

from kube.kubelet.volumes import atomic_writer
from kube.kubelet.volumes.atomic_writer import FileProjection, Files, write_files
from tests.platforms import needs

NOW = 1_700_000_000.0


def files(**texts: str) -> Files:
    return {name.replace("_", "/"): FileProjection(text.encode(), 0o640) for name, text in texts.items()}


def shown(target: Path) -> dict[str, str]:
    """What a container sees."""
    return {
        str(path.relative_to(target)): path.read_text()
        for name in target.iterdir()
        if not name.name.startswith("..")
        for path in (name, *name.rglob("*"))
        if path.is_file()
    }


@needs.symlink_swaps
def test_one_link_replaces_all_files(tmp_path: Path) -> None:
    assert write_files(tmp_path, files(a="1", sub_b="2"), NOW)
    assert shown(tmp_path) == {"a": "1", "sub/b": "2"}
    first = (tmp_path / "..data").readlink()
    assert not write_files(tmp_path, files(a="1", sub_b="2"), NOW)
    assert (tmp_path / "..data").readlink() == first
    assert write_files(tmp_path, files(a="3", c="4"), NOW)
    assert shown(tmp_path) == {"a": "3", "c": "4"}
    assert not (tmp_path / first).exists()
    assert (tmp_path / "a").stat().st_mode & 0o777 == 0o640


@needs.symlink_swaps
def test_paths_are_cleaned_and_missing_links_are_made(tmp_path: Path) -> None:
    wanted = {"./a": FileProjection(b"1", 0o644), "b//c/": FileProjection(b"2", 0o644)}
    assert write_files(tmp_path, wanted, NOW)
    (tmp_path / "a").unlink()
    assert not write_files(tmp_path, wanted, NOW)
    assert shown(tmp_path) == {"a": "1", "b/c": "2"}


@needs.symlink_swaps
def test_a_write_that_fails_leaves_nothing(tmp_path: Path) -> None:
    with pytest.raises(FileExistsError):
        write_files(tmp_path, files(a="1", a_b="2"), NOW)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    "path",
    ["", "/etc/passwd", "../a", "a/../../b", "a/../b", "..a", ".", "./..data", "a" * 256, "a/" * 2049],
    ids=lambda path: path[:12],
)
def test_a_path_that_escapes_the_volume_or_is_too_long_is_rejected(tmp_path: Path, path: str) -> None:
    with pytest.raises(ValueError, match="invalid path"):
        write_files(tmp_path, {path: FileProjection(b"", 0o644)}, NOW)
    assert not list(tmp_path.iterdir())


def test_names_that_differ_only_in_case_are_never_merged(tmp_path: Path) -> None:
    (tmp_path / "volume").mkdir()
    if (tmp_path / "VOLUME").exists():
        with pytest.raises(ValueError, match="ignores case"):
            write_files(tmp_path / "volume", files(Key="1", key="2"), NOW)
    else:
        write_files(tmp_path / "volume", files(Key="1", key="2"), NOW)
        assert shown(tmp_path / "volume") == {"Key": "1", "key": "2"}


def test_without_symlinks_only_changed_files_are_replaced(tmp_path: Path, monkeypatch) -> None:
    def refuse(*_):
        raise OSError(errno.EPERM, "no symlinks")

    monkeypatch.setattr(Path, "symlink_to", refuse)
    write_files(tmp_path, files(a="1", b="2"), NOW)
    os.utime(tmp_path / "a", (NOW, NOW))
    write_files(tmp_path, files(a="1", b="3"), NOW)
    assert (shown(tmp_path), (tmp_path / "a").stat().st_mtime) == ({"a": "1", "b": "3"}, NOW)


def test_a_file_system_that_ignores_case_takes_distinct_names(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)  # the path "." exists in both cases
    assert write_files(Path(), files(a="1", B="2"), NOW)
    with pytest.raises(ValueError, match="ignores case"):
        write_files(Path(), files(a="1", A="2"), NOW)


def test_windows_gets_plain_files_even_if_it_allows_symlinks(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(atomic_writer, "os", SimpleNamespace(**vars(os) | {"name": "nt"}))
    write_files(tmp_path, files(a="1"), NOW)
    assert list(tmp_path.iterdir()) == [tmp_path / "a"]


def test_on_windows_a_path_with_a_drive_is_refused(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(atomic_writer, "Path", PureWindowsPath)
    with pytest.raises(ValueError, match="must stay inside"):
        write_files(tmp_path, {"C:a": FileProjection(b"", 0o644)}, NOW)
