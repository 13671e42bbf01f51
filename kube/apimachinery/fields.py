"""Field selectors: `metadata.name=x,status.phase!=Running`.

Semantics: k8s.io/apimachinery/pkg/fields.
"""

import re
from collections.abc import Callable
from typing import Final

import msgspec

from kube.base.cache import memoize


class FieldSelectorError(ValueError):
    """The selector is malformed; the message is upstream's."""


MAX_LENGTH: Final = 10_000
"""The maximum length of a selector. Upstream has no limit, but here a long selector would block other
requests while it is parsed, and then take up memory in the cache.
"""

FieldGetter = Callable[[str], str]
"""Returns the value of an object's selectable field by name, or "" if the field is absent."""


class FieldRequirement(msgspec.Struct, frozen=True):
    """One term of a field selector: `field=value`, or `field!=value` if `equal` is false."""

    field: str
    equal: bool
    value: str

    def __str__(self) -> str:
        return f"{self.field}{'=' if self.equal else '!='}{escape_value(self.value)}"


class FieldSelector(msgspec.Struct, frozen=True):
    """A field selector, which matches if all of its requirements do. `str()` returns the canonical form."""

    requirements: tuple[FieldRequirement, ...] = ()

    def matches(self, get: FieldGetter) -> bool:
        return all((get(term.field) == term.value) is term.equal for term in self.requirements)

    def requires_exact_match(self, field: str) -> str | None:
        """Returns the value that the selector requires the field to equal, or None."""
        for term in self.requirements:
            if term.equal and term.field == field:
                return term.value
        return None

    def __str__(self) -> str:
        return ",".join(map(str, self.requirements))


EVERYTHING: Final = FieldSelector()


@memoize(1024)
def parse_field_selector(text: str) -> FieldSelector:
    """Parses a selector. Terms are sorted, and empty ones are dropped. Raises FieldSelectorError."""
    if len(text) > MAX_LENGTH:
        raise FieldSelectorError(f"invalid selector: may not be more than {MAX_LENGTH} bytes")
    terms: list[FieldRequirement] = []
    for part in sorted(_TERM.findall(text)):
        if not part:
            continue
        match = _OPERATOR.search(part)
        if match is None:
            raise FieldSelectorError(f"invalid selector: '{text}'; can't understand '{part}'")
        value = unescape_value(part[match.end() :])
        terms.append(FieldRequirement(part[: match.start()], match[0] != "!=", value))
    return FieldSelector(tuple(terms)) if terms else EVERYTHING


_TERM: Final = re.compile(r"(?:[^,\\]|\\.|\\\Z)+", re.DOTALL)
_OPERATOR: Final = re.compile("!=|==|=")
_ESCAPE_TABLE: Final = str.maketrans({"\\": "\\\\", ",": "\\,", "=": "\\="})


def escape_value(value: str) -> str:
    """Escapes backslashes, commas and equals signs for use in a selector."""
    return value.translate(_ESCAPE_TABLE)


def equality_selector(field: str, value: str) -> str:
    """Returns the selector `field=value`. The value is escaped, because some names may contain commas and
    equals signs.
    """
    return f"{field}={escape_value(value)}"


def unescape_value(text: str) -> str:
    """Undoes `escape_value`. Raises FieldSelectorError."""
    if "\\" not in text and "," not in text and "=" not in text:
        return text
    value: list[str] = []
    rest = iter(text)
    for char in rest:
        if char in ",=":
            raise FieldSelectorError(f"invalid field selector: unescaped character in value: {ord(char)}")
        if char != "\\":
            value.append(char)
            continue
        escaped = next(rest, "")
        if not escaped or escaped not in "\\,=":
            raise FieldSelectorError(f"invalid field selector: invalid escape sequence: \\{escaped}")
        value.append(escaped)
    return "".join(value)
