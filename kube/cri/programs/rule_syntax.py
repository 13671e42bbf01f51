"""Translates what users pass as ``programs``, ``--program``, ``--programs`` and ``--host-image`` to ``ImageRule``."""

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from kube.apimachinery import config_files
from kube.base.paths import expand_path
from kube.base.shell import split_command
from kube.cri.programs.references import HOST, PYTHON_SCHEME
from kube.cri.programs.rules import (
    ADDRESS_PATTERN,
    APP_PATTERN,
    IgnorableField,
    ImageRule,
    Interface,
    sort_by_specificity,
)

_HOST_IMAGE: Final = "host-image"
_NO_BREAK_SPACE: Final = "it has a no-break space: type a plain one"


class _Fields(msgspec.Struct, kw_only=True, rename="camel"):
    """A rule's fields as they are written in YAML."""

    command: list[str] | str = ""
    app: str = ""
    address: str = ""
    host_image: bool = False
    directory: str = ""
    venv: str = ""
    python_hook: bool = True
    environment: dict[str, str] = {}
    interface: Interface = "auto"
    mounts: dict[str, str] = {}
    working_dir: str = ""
    mount_over: list[str] = []
    mount_volumes: bool = True
    writable_mounts: list[str] = []
    inherit_environment: list[str] = []
    localhost_ports: list[int] = []
    ignore: list[IgnorableField] = []

    def __post_init__(self) -> None:
        if "\xa0" in self.command:
            raise config_files.ConfigFieldError("command", _NO_BREAK_SPACE)


class _ListItem(_Fields, kw_only=True):
    image: str


def build_rules(given: Mapping[str, Any] | Iterable[Any]) -> tuple[ImageRule, ...]:
    """Translates the dict or list that was passed as ``programs``. Raises TypeError or ValueError."""
    if isinstance(given, Mapping):
        return _sort_rules(_build_rule(image, what) for image, what in given.items())
    rules: list[ImageRule] = []
    for each in given:
        if isinstance(each, ImageRule):
            rules.append(each)
        elif isinstance(each, str):
            rules.append(parse_rule_shorthand(each))
        elif isinstance(each, Mapping):
            rules += parse_rules([_to_yaml_fields(each)], "programs")
        else:
            raise TypeError(f'an item of programs is an ImageRule or "IMAGE=PROGRAM", not {each!r}')
    return tuple(rules)


def parse_rules(data: Any, source: str = "") -> tuple[ImageRule, ...]:
    """Parses a mapping of images to programs, or a list of rules. ``data`` is YAML bytes or Python values.
    Directories are relative to the file ``source``. Raises ValueError.
    """
    file = config_files.ConfigFile(data, source, verbatim=True)

    def build(step: str | int, image: str, what: object) -> ImageRule:
        try:
            return _build_rule(image, what, expand_path(source).parent)
        except (TypeError, ValueError) as error:
            raise file.error_at((step,), str(error)) from None

    if not isinstance(file.tree, dict) or "image" in file.tree:
        items = enumerate(file.decode(list[_ListItem]))
        return tuple(build(index, each.image, each) for index, each in items)
    forms: dict[type, Any] = {dict: _Fields, list: list[str]}
    return _sort_rules(
        build(image, image, file.decode_subtree(what, (image,), forms.get(type(what), str)))
        for image, what in file.tree.items()
    )


def parse_rule_shorthand(text: str) -> ImageRule:
    """Parses the value of ``--program``. Raises ValueError."""
    if text.startswith((HOST, PYTHON_SCHEME)):
        return ImageRule(image=text)
    image, _, what = text.partition("=")
    if not image or not what.strip():
        raise ValueError(f"a rule is IMAGE=COMMAND, IMAGE=MODULE:NAME or IMAGE=HOST:PORT, not {text}")
    return _build_rule(image, what)


def parse_host_images(texts: Iterable[str]) -> tuple[ImageRule, ...]:
    """Parses the values of ``--host-image``: ``IMAGE`` or ``IMAGE=COMMAND``. Raises ValueError."""
    rules = []
    for text in texts:
        pattern, equals, command = text.partition("=")
        try:
            words = split_command(command)
        except ValueError as error:
            raise ValueError(f"the command of the host image {text!r} can't be parsed: {error}") from None
        if pattern.split() != [pattern] or "://" in pattern or (equals and not words):
            raise ValueError(f"a host image is IMAGE or IMAGE=COMMAND, such as python:*, not {text!r}")
        rules.append(ImageRule(image=pattern, command=words, host_image=True))
    return tuple(rules)


def _build_rule(image: str, what: Any, base: Path = Path()) -> ImageRule:
    if isinstance(what, Mapping):
        what = config_files.ConfigFile(_to_yaml_fields(what), f"programs[{image!r}]").decode(_Fields)
    elif isinstance(what, str):
        what = _parse_program(what.strip())
    if isinstance(what, _Fields):
        fields: dict[str, Any] = msgspec.structs.asdict(what) | {"image": image}
        for name in ("inherit_environment", "localhost_ports", "ignore"):
            fields[name] = tuple(fields[name])
        for name in ("directory", "venv"):
            if fields[name]:
                fields[name] = base / expand_path(fields[name])
        fields["mounts"] = {path: str(base / expand_path(source)) for path, source in what.mounts.items()}
        return ImageRule(**fields)
    if isinstance(what, list | tuple | os.PathLike):
        command: Any = what
        return ImageRule(image=image, command=command)
    return ImageRule(image=image, run=what)


def _parse_program(text: str) -> _Fields:
    if "\xa0" in text.partition(" ")[0]:
        raise ValueError(_NO_BREAK_SPACE)
    if text.startswith("{"):
        return config_files.ConfigFile(text.encode(), verbatim=True).decode(_Fields)
    if ADDRESS_PATTERN.fullmatch(text):
        return _Fields(address=text)
    fields = _Fields(host_image=text.split()[:1] == [_HOST_IMAGE])
    if fields.host_image:
        text = text.removeprefix(_HOST_IMAGE).lstrip()
    if " " not in text.partition("(")[0] and APP_PATTERN.fullmatch(text):
        fields.app = text
    else:
        fields.command = text
    return fields


def _to_yaml_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Lets a dict in Python have paths, and the spelling of ``ImageRule``."""
    plain = msgspec.to_builtins(dict(fields), enc_hook=os.fspath)
    spellings = {each.name: each.encode_name for each in msgspec.structs.fields(_Fields)}
    return {spellings.get(name, name): value for name, value in plain.items()}


def _sort_rules(rules: Iterable[ImageRule]) -> tuple[ImageRule, ...]:
    by_image = {rule.image: rule for rule in rules}
    return tuple(by_image[image] for image in sort_by_specificity(by_image))
