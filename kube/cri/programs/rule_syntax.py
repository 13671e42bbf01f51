"""Parses and matches ``--host-image`` rules, which name the images that run directly on the host. Does no I/O."""

import shlex
from collections.abc import Iterable
from typing import NamedTuple

from kube.cri.programs.references import is_host_program_image
from kube.cri.programs.rules import image_name_variants
from kube.cri.wildcard import matches_wildcard


class HostImageRule(NamedTuple):
    pattern: str
    entrypoint: tuple[str, ...] = ()


def parse_host_images(texts: Iterable[str]) -> tuple[HostImageRule, ...]:
    """Parses strings of the form ``IMAGE`` or ``IMAGE=COMMAND``. Raises ValueError."""
    rules = []
    for text in texts:
        pattern, equals, command = text.partition("=")
        try:
            entrypoint = tuple(shlex.split(command))
        except ValueError as error:
            raise ValueError(f"the command of the host image {text!r} can't be parsed: {error}") from None
        if pattern.split() != [pattern] or "://" in pattern or (equals and not entrypoint):
            raise ValueError(f"a host image is IMAGE or IMAGE=COMMAND, such as python:*, not {text!r}")
        rules.append(HostImageRule(pattern, entrypoint))
    return tuple(rules)


def find_host_image(rules: Iterable[HostImageRule], image: str) -> HostImageRule | None:
    """Returns the first rule that matches the image's short or full name. For example, ``python:*`` matches
    ``docker.io/library/python``.
    """
    if is_host_program_image(image):
        return None
    names = {
        name.removeprefix(prefix)
        for name in image_name_variants(image)
        for prefix in ("", "docker.io/", "docker.io/library/")
    }
    return next((rule for rule in rules if any(matches_wildcard(rule.pattern, name) for name in names)), None)
