"""Rules that map images to host programs. Does no I/O."""

import os
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from math import inf
from typing import Any, Final

import msgspec

from kube.api.helpers.images import parse_image_name
from kube.apimachinery import config_files
from kube.apimachinery.arguments import coerce_fields
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.cache import memoize
from kube.base.paths import expand_path
from kube.base.shell import split_command
from kube.cri.programs.references import HOST, PYTHON_SCHEME, import_coroutine_function, is_host_program_image
from kube.cri.wildcard import matches_wildcard

_ADDRESS: Final = re.compile(r"(\[[0-9a-fA-F:]+\]|[\w.-]+):([0-9]{1,5})")


class ImageRule(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Specifies the program that runs for an image's pods, in exactly one of the fields ``command``, ``run``
    and ``address``.

    ``image`` is an image name as written in a pod. Without a tag it matches all tags, and ``*`` matches any
    text.

    ``image`` may also be a program reference, such as ``host:///usr/bin/date`` or ``python://shop.app:*``.
    Such a rule needs no other fields. It allows pods to use matching references as their image (see
    ``kube.cri.programs.references``).

    Raises ValueError for an invalid rule.
    """

    image: str
    """The image name as written in a pod. Without a tag it matches all tags, and ``*`` matches any string."""
    command: Sequence[str] | str = ()
    """A host program and its arguments. The pod's arguments are appended."""
    run: Callable[[Any], Awaitable[object]] | None = None
    """A coroutine function that takes a ``PodProgram``. The container exits when it returns, and an int
    result is the exit code.
    """
    address: str = ""
    """The ``HOST:PORT`` of a program that is already running, for example in a debugger. All of the pod's
    ports forward to it.
    """
    environment: Mapping[str, str] = EMPTY_MAP
    """Environment variables for the program, which override the pod's."""

    def __post_init__(self) -> None:
        coerce_fields(self, command=_to_words)
        if not self.image:
            raise ValueError("a rule needs an image")
        answers = bool(self.command) + (self.run is not None) + bool(self.address)
        if self.is_host_or_python_reference:
            if answers:
                raise ValueError(f"{self.image} already names a program, so its rule can't specify one")
        elif answers != 1:
            raise ValueError(f"the rule for {self.image} needs a command or an address")
        if self.address and _ADDRESS.fullmatch(self.address) is None:
            raise ValueError(
                f"the address for {self.image} is HOST:PORT, as 127.0.0.1:9443, not {self.address}"
            )

    @property
    def argv(self) -> list[str]:
        words = split_command(self.command) if isinstance(self.command, str) else self.command
        return [str(expand_path(word)) if word.startswith("~/") else word for word in words]

    @property
    def is_host_or_python_reference(self) -> bool:
        return self.image.startswith((HOST, PYTHON_SCHEME))

    @property
    def target(self) -> tuple[str, int]:
        """The ``address`` field, split into host and port."""
        host, _, port = self.address.rpartition(":")
        return host.strip("[]"), int(port)


def _to_words(command: Any) -> tuple[str, ...]:
    return tuple(map(os.fspath, [command] if isinstance(command, os.PathLike) else command))


def find_image_rule(rules: Sequence[ImageRule], image: str) -> ImageRule | None:
    """Returns the first rule that matches the image, or None. For an allowed ``host://`` or ``python://``
    image, returns a new rule that runs the program that the image names.

    Raises RuntimeServiceError if a ``python://`` image names a function that does not exist.
    """
    if is_host_program_image(image):
        if not any(
            rule.is_host_or_python_reference and matches_wildcard(rule.image, image) for rule in rules
        ):
            return None
        if image.startswith(HOST):
            return ImageRule(image="*", command=(image.removeprefix(HOST),))
        return ImageRule(image="*", run=import_coroutine_function(image))
    for rule in rules:
        if any(matches_wildcard(rule.image, name) for name in image_name_variants(image)):
            return rule
    return None


def sort_by_specificity(patterns: Iterable[str]) -> list[str]:
    """Orders image patterns from the most specific to the least: ``web:v2``, ``web:v*``, ``web``, ``w*``, ``*``."""

    def rank(pattern: str) -> tuple[float, ...]:
        path, slash, last = pattern.rpartition("/")
        name, _, tag = last.partition(":")
        return _count_literals(f"{path}{slash}{name}"), _count_literals(tag or "*"), len(pattern)

    return sorted(patterns, key=rank, reverse=True)


def _count_literals(pattern: str) -> float:
    return len(pattern.replace("*", "")) if "*" in pattern else inf


def has_rule(rules: Sequence[ImageRule], image: str) -> bool:
    """Returns whether a rule matches the image. Unlike ``find_image_rule``, this never imports Python
    code.
    """
    if is_host_program_image(image):
        return any(rule.is_host_or_python_reference and matches_wildcard(rule.image, image) for rule in rules)
    return find_image_rule(rules, image) is not None


@memoize(1024)
def image_name_variants(image: str) -> tuple[str, ...]:
    """Returns an image's name as written and fully qualified, each with and without the tag."""
    name = parse_image_name(image)
    if name is None:
        return (image,)
    short = image.partition("@")[0]
    if name.tag:
        short = short.removesuffix(f":{name.tag}")
    return (image, short, name.repository, f"{name.repository}:{name.tag}")


def parse_rules(data: Any, source: str = "") -> tuple[ImageRule, ...]:
    """Parses a list of mappings with ImageRule's fields, given as YAML bytes or as Python values. Raises ValueError."""
    return tuple(
        each.to_image_rule()
        for each in config_files.ConfigFile(data, source, verbatim=True).decode(list[_ImageRuleInFile])
    )


class _ImageRuleInFile(msgspec.Struct):
    """An ImageRule as written in a configuration file. It lacks the ``run`` field, because a file can't hold
    a Python function.
    """

    image: str
    command: list[str] | str = ""
    address: str = ""
    environment: dict[str, str] = {}

    def __post_init__(self) -> None:
        if "\xa0" in self.command:
            raise config_files.FieldError("command", "it has a no-break space: type a plain one")
        self.to_image_rule()  # validate now, so that errors include the line number

    def to_image_rule(self) -> ImageRule:
        return ImageRule(
            image=self.image, command=self.command, address=self.address, environment=self.environment
        )


def parse_rule_shorthand(text: str) -> ImageRule:
    """Parses ``IMAGE=COMMAND``, ``IMAGE=HOST:PORT``, ``host://PROGRAM`` or ``python://MODULE:FUNCTION``.
    Raises ValueError.
    """
    if text.startswith((HOST, PYTHON_SCHEME)):
        return ImageRule(image=text)
    image, _, answer = text.partition("=")
    if not image or not answer.strip():
        raise ValueError(f"a rule is IMAGE=COMMAND or IMAGE=HOST:PORT, not {text}")
    if _ADDRESS.fullmatch(answer):
        return ImageRule(image=image, address=answer)
    return ImageRule(image=image, command=answer)
