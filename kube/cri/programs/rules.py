"""The rules that connect images with programs. Pure."""

import re
import shlex
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

import msgspec

from kube.api.helpers.images import parse_image_name
from kube.apimachinery import config_files
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.cache import memoize
from kube.cri.programs.references import HOST, PYTHON, coroutine, is_reference
from kube.cri.wildcard import fits

if TYPE_CHECKING:
    from kube.cri.programs.program import PodProgram

_ADDRESS: Final = re.compile(r"(\[[0-9a-fA-F:]+\]|[\w.-]+):([0-9]{1,5})")


class ImageRule(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Names the program that answers for the pods of an image, in one of the fields ``command``, ``run`` and
    ``address``.

    ``image`` is a name as in pods. Without a tag it stands for all tags, and ``*`` stands for any text. A rule that has
    only a reference such as ``host:///usr/bin/date`` or ``python://shop.app:*`` allows pods to name such programs
    themselves (``kube.cri.programs.references``). Raises ValueError for a rule that can't be followed.
    """

    image: str
    command: Sequence[str] | str = ()
    """A program of this host. It gets the pod's arguments after these."""
    run: Callable[["PodProgram"], Awaitable[object]] | None = None
    """A coroutine function of the embedding program. Its end is the container's end, and a number its exit code."""
    address: str = ""
    """``HOST:PORT`` of a program that runs already, for example in a debugger. All ports of the pod lead there."""
    environment: Mapping[str, str] = EMPTY_MAP
    """Variables for the program, which replace those of the pod."""

    def __post_init__(self) -> None:
        if not self.image:
            raise ValueError("a rule needs an image")
        answers = bool(self.command) + (self.run is not None) + bool(self.address)
        if self.allows_reference:
            if answers:
                raise ValueError(f"{self.image} names its program itself, so its rule has no other")
        elif answers != 1:
            raise ValueError(f"the rule for {self.image} needs a command or an address")
        if self.address and _ADDRESS.fullmatch(self.address) is None:
            raise ValueError(
                f"the address for {self.image} is HOST:PORT, as 127.0.0.1:9443, not {self.address}"
            )

    @property
    def words(self) -> list[str]:
        return shlex.split(self.command) if isinstance(self.command, str) else list(self.command)

    @property
    def allows_reference(self) -> bool:
        return self.image.startswith((HOST, PYTHON))

    @property
    def target(self) -> tuple[str, int]:
        """``address`` as host and port."""
        host, _, port = self.address.rpartition(":")
        return host.strip("[]"), int(port)


def find_rule(rules: Sequence[ImageRule], image: str) -> ImageRule | None:
    """The first rule whose pattern fits the image's name, or the one that the reference of a program stands for.

    Raises RuntimeServiceError if there is no such coroutine function.
    """
    if is_reference(image):
        if not any(rule.allows_reference and fits(rule.image, image) for rule in rules):
            return None
        if image.startswith(HOST):
            return ImageRule(image="*", command=(image.removeprefix(HOST),))
        return ImageRule(image="*", run=coroutine(image))
    for rule in rules:
        if any(fits(rule.image, name) for name in image_names(image)):
            return rule
    return None


def has_rule(rules: Sequence[ImageRule], image: str) -> bool:
    """Like ``find_rule``, but it imports no coroutine function."""
    if is_reference(image):
        return any(rule.allows_reference and fits(rule.image, image) for rule in rules)
    return find_rule(rules, image) is not None


@memoize(1024)
def image_names(image: str) -> tuple[str, ...]:
    """The names of an image: as written, and its whole one, each with and without the tag."""
    name = parse_image_name(image)
    if name is None:
        return (image,)
    short = image.partition("@")[0]
    if name.tag:
        short = short.removesuffix(f":{name.tag}")
    return (image, short, name.repository, f"{name.repository}:{name.tag}")


def parse_rules(data: Any, source: str = "") -> tuple[ImageRule, ...]:
    """The rules in the bytes of a YAML file, or in its content as Python values: a list of mappings with the fields of
    ImageRule. Raises ValueError.
    """
    return tuple(
        each.rule() for each in config_files.ConfigFile(data, source, verbatim=True).decode(list[_Written])
    )


class _Written(msgspec.Struct):
    """A rule in a file, which has no coroutine."""

    image: str
    command: list[str] | str = ""
    address: str = ""
    environment: dict[str, str] = {}

    def __post_init__(self) -> None:
        if "\xa0" in self.command:
            raise config_files.FieldError("command", "it has a no-break space: type a plain one")
        self.rule()  # so that its errors are reported with their line

    def rule(self) -> ImageRule:
        return ImageRule(
            image=self.image, command=self.command, address=self.address, environment=self.environment
        )


def parse_short_rule(text: str) -> ImageRule:
    """``IMAGE=COMMAND``, ``IMAGE=HOST:PORT``, ``host://PROGRAM`` or ``python://MODULE:FUNCTION``. Raises ValueError."""
    if text.startswith((HOST, PYTHON)):
        return ImageRule(image=text)
    image, _, answer = text.partition("=")
    if not image or not answer.strip():
        raise ValueError(f"a rule is IMAGE=COMMAND or IMAGE=HOST:PORT, not {text}")
    if _ADDRESS.fullmatch(answer):
        return ImageRule(image=image, address=answer)
    return ImageRule(image=image, command=answer)
