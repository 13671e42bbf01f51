"""A mistake in a file is reported with its line, its field and what is allowed."""

from typing import Annotated, Literal

import pytest
from msgspec import Meta, Struct

from kube.apimachinery.config_files import ConfigFieldError, ConfigFile, ConfigFileError, decode_file
from kube.apimachinery.field import Path, required


class Part(Struct, forbid_unknown_fields=True, rename="kebab"):
    name: str
    run_time: int = 1
    copies: Annotated[int, Meta(le=9)] = 1
    room: dict[str, int | None] = {}

    def __post_init__(self) -> None:
        if self.run_time < 0:
            raise ConfigFieldError("run-time", "the past is over")
        for name, size in self.room.items():
            if size is None:
                raise ConfigFieldError("room", "how much?", name)


class File(Struct, forbid_unknown_fields=True):
    mode: Literal["fast", "slow"] = "fast"
    parts: tuple[Part, ...] = ()
    by_name: dict[str, Part] = {}


def test_files_are_read():
    assert decode_file(b"parts:\n- name: a\n", "f", File).parts == (Part("a"),)
    assert decode_file(b"# nothing\n", "f", File) == File()


def test_a_field_without_a_value_counts_as_left_out():
    assert decode_file(b"mode:\nby_name: {}\nparts:\n# - name: a\n", "f", File) == File()
    assert decode_file(b"parts:\n- name: a\n  run-time:\n", "f", File).parts == (Part("a"),)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("parts:\n- name: a\n  run_tme: 2\n", "f:3: parts[0].run_tme: there is no such field: did you mean run-time?"),
        ("by_name:\n  x:\n    colour: red\n", "f:3: by_name.x.colour: there is no such field: the fields here are name, run-time, copies, room"),
        ("mode: Fast\n", "f:1: mode: there is no such value: did you mean fast?"),
        ("mode: 7x\n", "f:1: mode: there is no such value: the values are fast, slow"),
        ("parts:\n- name: a\n  copies: 10\n", "f:3: parts[0].copies: an integer of at most 9 is expected"),
        ("parts:\n- name: a\n  room:\n    b: 1\n    c.d/e:\n", "f:5: parts[0].room.c.d/e: how much?"),
        ("parts:\n- name:\n", "f:2: parts[0]: name is missing"),
        ("parts:\n- run-time: 1\n", "f:2: parts[0]: name is missing"),
        ("parts:\n- name: 5\n", "f:2: parts[0].name: a string is expected, not an integer: write it in quotes"),
        ("parts:\n- name: a\n- name: b\n  run-time: -1\n", "f:4: parts[1].run-time: the past is over"),
        ("parts: 7\n", "f:1: parts: a list is expected, not an integer"),
        ("parts: [\n", "f:2: did not find expected node content"),
        ("parts: []\nparts: []\n", 'f:2: key "parts" already set in map'),
    ],
)  # fmt: skip
def test_errors_name_their_location(text, message):
    with pytest.raises(ConfigFileError) as caught:
        decode_file(text.encode(), "f", File)
    assert str(caught.value) == message


class Settings(Struct, rename="camel"):
    api_version: str = ""
    kind: str = ""
    sizes: tuple[int, ...] = ()


HEAD = b"apiVersion: a/v1\nkind: Settings\n"


def test_a_lenient_file_may_have_unknown_fields_and_repeated_keys():
    text = HEAD + b"colour: red\nsizes: [1]\nsizes: [2]\n"
    assert ConfigFile(text, lenient=True).decode(Settings).sizes == (2,)
    with pytest.raises(ConfigFileError, match=r"^line 3: colour: there is no such field"):
        ConfigFile(HEAD + b"colour: red\n").decode(Settings)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (b"sizes: []", "f:1: Object 'Kind' is missing: expected a/v1 Settings"),
        (HEAD.replace(b"Settings", b"Pod"), 'f:2: kind: no kind "Pod" is registered for version "a/v1": expected a/v1 Settings'),
        (b"- 1", "f:1: a mapping is expected, not a list"),
    ],
)  # fmt: skip
def test_a_file_of_another_kind_is_refused(text, message):
    with pytest.raises(ConfigFileError) as caught:
        ConfigFile(text, "f").decode_versioned_config(Settings, "Settings", ("a/v1",))
    assert str(caught.value) == message


def test_python_values_need_no_kind_and_have_no_lines():
    assert ConfigFile({"sizes": (1,)}).decode_versioned_config(Settings, "Settings", ("a/v1",)).sizes == (1,)
    with pytest.raises(ConfigFileError, match=r"^sizes\[0\]: an integer is expected"):
        ConfigFile({"sizes": ("x",)}).decode(Settings)


def test_all_errors_of_a_validation_get_their_lines():
    file = ConfigFile(HEAD + b"sizes:\n- 1\n- 2\n", "f")
    file.raise_for_errors([])
    with pytest.raises(ConfigFileError) as caught:
        file.raise_for_errors([required(Path("sizes").index(1), "a"), required(Path("absent"), "b")])
    assert str(caught.value) == "[f:5: sizes[1]: Required value: a, f:1: absent: Required value: b]"
