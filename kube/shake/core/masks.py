"""Flattens an object into comparable fields, omitting those that are known to vary between runs."""

import re
from collections.abc import Collection, Iterator, Sequence
from ipaddress import ip_address, ip_network
from typing import Any, Final

import msgspec

from kube.api.helpers.volumes import SELECTED_NODE
from kube.base.cache import LruCache

Path = tuple[str, ...]
"""A field path, such as ``(".status", ".conditions", "[Ready]", ".reason")``."""
Fields = dict[Path, list[str]]
"""Maps each path to its sorted JSON-encoded values. List items can share a path, and their order is ignored."""

VERSION_BUMP_ANNOTATION: Final = "kube-actors.dev/shaken"
"""Adding and then removing this annotation gives an object a new resourceVersion."""
LEADER_ELECTION_ANNOTATION: Final = "control-plane.alpha.kubernetes.io/leader"
"""Older clients use this annotation on a ConfigMap or Endpoints for leader election, instead of a Lease."""

_ALWAYS_IGNORED: Final = (
    "Event",
    "Lease",
    "IPAddress",
    "Node:status",
    "Pod:spec.nodeName",
    "Pod:*.containerID",
    "Pod:status.hostIP*",
    "Service:spec.*odePort",
    "*.nodeName",
    f"*.{SELECTED_NODE}",
    "PersistentVolume:spec.nodeAffinity.*.values",
    # These annotations depend on timing: they are a copy of the owner's annotations at one moment.
    "ControllerRevision:metadata.annotations",
    "apiVersion",
    "metadata.managedFields",
    "metadata.generation",
    "*.observedGeneration",
    "*.endpoints.kubernetes.io/last-change-trigger-time",
    "*.resourceVersion",
    f"*.{VERSION_BUMP_ANNOTATION}",
    f"*.{LEADER_ELECTION_ANNOTATION}",
)
ELECTION_PATTERNS: Final = tuple(
    f"status.*{name}*" for role in ("leader", "primary", "master") for name in (role, role.title())
)
"""The fields that report an election among real pods, whose winner is random."""
_UID_PATTERN: Final = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_TIMESTAMP_PATTERN: Final = r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d)?"
_VIRTUAL_UNIX_TIME_PATTERN: Final = r"(?<![\w.-])189[3-5]\d{6}(?:\d{3}){0,3}(?:\.\d+)?(?!\w)"
"""A Unix time in January 2030, when all virtual runs start. The baseline runs can't show that it varies."""
_IP_ADDRESS_PATTERN: Final = (
    r"(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?!\d)"
    r"|(?<!\d)\d{1,3}(?:-\d{1,3}){3}(?=\.)"  # an IPv4 address with dashes, as in a pod's DNS name
    r"|(?<![\w:])[0-9a-f]{1,4}(?::[0-9a-f]{0,4}){2,7}"
)
_VOLATILE_VALUE_PATTERN: Final = re.compile(
    f"(?P<uid>{_UID_PATTERN})|(?P<time>{_TIMESTAMP_PATTERN}|{_VIRTUAL_UNIX_TIME_PATTERN})|(?P<address>{_IP_ADDRESS_PATTERN})|(?<=kube-api-access-)(?P<random>\\w{{5}})"
)
_GENERATED_NAME_SUFFIX_PATTERN: Final = re.compile(r"[bcdfghjklmnpqrstvwxz2456789]{5}(?![a-z0-9])")
SUFFIX_LENGTH: Final = 5


def format_path(path: Path) -> str:
    return "".join(path).removeprefix(".")


class VolatileFieldMasks:
    """Hides the fields and values that vary between runs. Raises ValueError for an invalid pattern.

    - ``ignored``: patterns of the form ``KIND``, ``FIELD`` or ``KIND:FIELD``, with ``*`` as a wildcard. A
      field includes its subfields.
    - ``ranges``: the CIDRs from which the cluster assigns addresses.
    """

    def __init__(self, ignored: Sequence[str] = (), ranges: Collection[str] = ()) -> None:
        self._arguments = ignored, ranges
        self._pattern = re.compile("|".join(map(_pattern_to_regex, (*_ALWAYS_IGNORED, *ignored))))
        self._ranges = [ip_network(each, strict=False) for each in ranges]
        # Cache the flattened objects, because the same baseline objects are flattened for every comparison.
        self._fields_cache = LruCache[tuple[str, bytes, frozenset[str]], Fields](1024, 4 << 20)

    def __reduce__(self) -> tuple[object, ...]:
        return VolatileFieldMasks, self._arguments  # without the cache

    def mask_text(self, text: str, suffixes: Collection[str]) -> str:
        """Replaces UIDs, timestamps and IP addresses with placeholders, and the given generated-name suffixes
        with ``*``.
        """
        text = _VOLATILE_VALUE_PATTERN.sub(self._placeholder_for_match, text)
        return _GENERATED_NAME_SUFFIX_PATTERN.sub(
            lambda found: "*" if found[0] in suffixes else found[0], text
        )

    def _placeholder_for_match(self, found: re.Match[str]) -> str:
        is_kept = found.lastgroup == "address" and not self._is_cluster_address(found[0].replace("-", "."))
        return found[0] if is_kept else f"<{found.lastgroup}>"

    def _is_cluster_address(self, text: str) -> bool:
        try:
            address = ip_address(text)
        except ValueError:
            return False
        return any(address in each for each in self._ranges)

    def is_ignored(self, kind: str, path: Path = ()) -> bool:
        """Returns whether the field is ignored or, if no path is given, whether the whole kind is ignored."""
        return self._pattern.fullmatch(f"{kind}:{format_path(path)}") is not None

    def comparable_fields(self, kind: str, encoded: bytes, suffixes: Collection[str]) -> Fields:
        """Returns the object's comparable fields. The result is cached and must not be mutated."""
        key = kind, encoded, frozenset(suffixes)
        found = self._fields_cache[key] = self._fields_cache.get(key) or self._flatten_object(*key)
        return found

    def _flatten_object(self, kind: str, encoded: bytes, suffixes: Collection[str]) -> Fields:
        def walk(value: Any, path: Path) -> Iterator[tuple[Path, str]]:
            if value is None or self.is_ignored(kind, path):
                return
            if isinstance(value, dict):
                for key, item in value.items():
                    yield from walk(item, (*path, f".{self.mask_text(key, suffixes)}"))
            elif isinstance(value, list):
                for item in value:
                    yield from walk(item, (*path, f"[{self.mask_text(_list_item_key(item), suffixes)}]"))
            else:
                yield path, self.mask_text(msgspec.json.encode(value).decode(), suffixes)

        found: Fields = {}
        for path, text in sorted(walk(msgspec.json.decode(encoded), ())):
            found.setdefault(path, []).append(text)
        return found


def _list_item_key(item: object) -> str:
    """Returns the name or type that identifies a list item, or ""."""
    return str(item.get("name") or item.get("type") or "") if isinstance(item, dict) else ""


def _pattern_to_regex(pattern: str) -> str:
    kind, colon, field = pattern.partition(":")
    if not colon:
        kind, field = (pattern, "*") if pattern[:1].isupper() else ("*", pattern)
    if not kind or not field or re.search(r"\s", kind):
        raise ValueError(
            f"cannot ignore {pattern!r}: give a kind, a field or both, as in Secret, status.lastSync or Site:status.lastSync"
        )
    kind = re.escape(kind).replace(r"\*", "[^:]*")
    field = re.escape(field.removeprefix(".")).replace(r"\*", ".*")
    return rf"(?i:{kind}):{field}(?:[.\[].*)?"
