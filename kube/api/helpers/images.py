"""The parts of an image reference: repository, tag and digest.

Source of the semantics: github.com/distribution/reference (its grammar) and pkg/util/parsers.
"""

import re
from typing import Final, NamedTuple

from kube.base.cache import memoize

DEFAULT_TAG: Final = "latest"
DEFAULT_DOMAIN: Final = "docker.io"
_OFFICIAL_IMAGE_PREFIX: Final = "library/"
_NAME_MAX: Final = 255

_DOMAIN_PART: Final = "(?:[a-zA-Z0-9]|[a-zA-Z0-9][a-zA-Z0-9-]*[a-zA-Z0-9])"
_HOST: Final = rf"(?:{_DOMAIN_PART}(?:\.{_DOMAIN_PART})*|\[(?:[a-fA-F0-9:]+)\])"
_PATH_PART: Final = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_REFERENCE: Final = re.compile(
    rf"(?P<name>{_HOST}(?::[0-9]+)?/{_PATH_PART}(?:/{_PATH_PART})*)"
    r"(?::(?P<tag>\w[\w.-]{0,127}))?"
    r"(?:@(?P<digest>[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,}))?",
    re.ASCII,
)
_IMAGE_ID_PATTERN: Final = re.compile("[a-f0-9]{64}")


class ImageName(NamedTuple):
    """A parsed image reference. ``repository`` is fully qualified (``docker.io/library/nginx``); ``tag`` and
    ``digest`` may be empty.
    """

    repository: str
    tag: str
    digest: str


@memoize(256)
def parse_image_name(image: str) -> ImageName | None:
    """Parses and normalizes an image reference, or returns None if it is malformed. The tag defaults to
    ``latest`` unless there is a digest.
    """
    if _IMAGE_ID_PATTERN.fullmatch(image):
        return None
    domain, slash, rest = image.partition("/")
    if not slash or not ("." in domain or ":" in domain or domain == "localhost" or domain.lower() != domain):
        domain, rest = DEFAULT_DOMAIN, image
    if domain == "index.docker.io":
        domain = DEFAULT_DOMAIN
    if domain == DEFAULT_DOMAIN and "/" not in rest:
        rest = f"{_OFFICIAL_IMAGE_PREFIX}{rest}"
    match = _REFERENCE.fullmatch(f"{domain}/{rest}")
    if match is None or len(match["name"]) - len(domain) - 1 > _NAME_MAX:
        return None
    tag, digest = match["tag"] or "", match["digest"] or ""
    return ImageName(match["name"], tag or ("" if digest else DEFAULT_TAG), digest)


def default_pull_policy(image: str) -> str:
    """``Always`` for images with the tag latest or without a tag, else ``IfNotPresent``."""
    name = parse_image_name(image)
    return "Always" if name is not None and name.tag == DEFAULT_TAG else "IfNotPresent"
