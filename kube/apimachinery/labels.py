"""Label selectors, built from a string, a LabelSelector or a map.

Grammar, errors and canonical form: k8s.io/apimachinery/pkg/labels. LabelSelector: `LabelSelectorAsSelector`
of meta/v1.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from kube.apimachinery import field, names
from kube.apimachinery.field import FieldError, Path
from kube.apimachinery.meta.v1 import LabelSelector, LabelSelectorRequirement
from kube.base.cache import memoize

IN: Final = "in"
NOT_IN: Final = "notin"
EQUALS: Final = "="
DOUBLE_EQUALS: Final = "=="
NOT_EQUALS: Final = "!="
EXISTS: Final = "exists"
DOES_NOT_EXIST: Final = "!"
GREATER_THAN: Final = "gt"
LESS_THAN: Final = "lt"

_BINARY_OPERATORS: Final = (IN, NOT_IN, EQUALS, DOUBLE_EQUALS, NOT_EQUALS, GREATER_THAN, LESS_THAN)
_OPERATORS: Final = (*_BINARY_OPERATORS, EXISTS, DOES_NOT_EXIST)
_ONE_OF: Final = frozenset((IN, EQUALS, DOUBLE_EQUALS))
_NONE_OF: Final = frozenset((NOT_IN, NOT_EQUALS))
_SYMBOL_BY_OPERATOR: Final = frozendict(
    {
        EQUALS: "=",
        DOUBLE_EQUALS: "==",
        NOT_EQUALS: "!=",
        GREATER_THAN: ">",
        LESS_THAN: "<",
    }
)

Labels = Mapping[str, str]


class SelectorError(ValueError):
    """The selector is malformed; the message is upstream's."""


class Requirement(msgspec.Struct, frozen=True):
    """One term of a label selector: a key, an operator and values. Create it with ``new_requirement``."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def matches(self, labels: Labels) -> bool:
        operator = self.operator
        held = labels.get(self.key)
        if operator in _ONE_OF:
            return held is not None and held in self.values
        if operator in _NONE_OF:
            return held is None or held not in self.values
        if operator == EXISTS:
            return held is not None
        if operator == DOES_NOT_EXIST:
            return held is None
        number, bound = _parse_int64(held), _parse_int64(self.values[0])
        if number is None or bound is None:
            return False
        return number > bound if operator == GREATER_THAN else number < bound

    def __str__(self) -> str:
        if self.operator == EXISTS:
            return self.key
        if self.operator == DOES_NOT_EXIST:
            return f"!{self.key}"
        values = ",".join(sorted(self.values))
        if self.operator in _SYMBOL_BY_OPERATOR:
            return f"{self.key}{_SYMBOL_BY_OPERATOR[self.operator]}{values}"
        return f"{self.key} {self.operator} ({values})"


_INTEGER: Final = re.compile(r"[+-]?[0-9]{1,25}", re.ASCII)


def _parse_int64(text: str | None) -> int | None:
    """Parses a 64-bit integer. Returns None if the string is not one."""
    if text is None or not _INTEGER.fullmatch(text):
        return None
    number = int(text)
    return number if -(2**63) <= number < 2**63 else None


def new_requirement(
    key: str, operator: str, values: Iterable[str] = (), path: Path | None = None
) -> Requirement:
    """Creates and validates a Requirement. Raises SelectorError, whose message starts with `path`."""
    made = Requirement(key, operator, tuple(values))
    if errors := _validate_requirement(made, path):
        raise SelectorError(field.aggregate_error_messages(errors))
    return made


def _child_path(path: Path | None, name: str) -> Path:
    return path.child(name) if path is not None else Path(name)


def _validate_requirement(term: Requirement, path: Path | None) -> list[FieldError]:
    errors: list[FieldError] = []
    values, operator = term.values, term.operator
    if complaints := names.check_label_key(term.key):
        errors.append(field.invalid(_child_path(path, "key"), term.key, "; ".join(complaints)))
    at = _child_path(path, "values")
    if operator not in _OPERATORS:
        errors.append(field.not_supported(_child_path(path, "operator"), operator, _OPERATORS))
    elif complaint := _describe_wrong_value_count(operator, len(values)):
        errors.append(field.invalid(at, tuple(values), complaint))
    if operator in (GREATER_THAN, LESS_THAN):
        errors.extend(
            field.invalid(at.index(index), value, "for 'Gt', 'Lt' operators, the value must be an integer")
            for index, value in enumerate(values)
            if _parse_int64(value) is None
        )
    for index, value in enumerate(values):
        if complaints := names.check_label_value(value):
            errors.append(field.invalid(at.index(index).key(term.key), value, "; ".join(complaints)))
    return errors


def _describe_wrong_value_count(operator: str, count: int) -> str:
    if operator in (IN, NOT_IN):
        return "" if count else "for 'in', 'notin' operators, values set can't be empty"
    if operator in (EXISTS, DOES_NOT_EXIST):
        return "values set must be empty for exists and does not exist" if count else ""
    if operator in (GREATER_THAN, LESS_THAN):
        return "" if count == 1 else "for 'Gt', 'Lt' operators, exactly one value is required"
    return "" if count == 1 else "exact-match compatibility requires one single value"


class Selector:
    """A label selector, which matches if all of its requirements do. Immutable and hashable.

    `str()` returns the canonical form, which parses back to an equal selector. This does not hold for
    NOTHING, which prints as an empty string.
    """

    __slots__ = ("_absent", "_equal", "_rest", "_unequal", "requirements", "selectable")

    def __init__(self, requirements: Iterable[Requirement] = (), *, selectable: bool = True) -> None:
        self.requirements = tuple(sorted(requirements, key=lambda term: term.key))
        self.selectable = selectable
        """False for the selector that matches nothing."""
        self._equal = tuple(
            (term.key, term.values[0])
            for term in self.requirements
            if term.operator in _ONE_OF and len(term.values) == 1
        )
        # An object has few labels. Looking them up in a set is faster than testing each `!=`, `notin` and
        # `!key` requirement.
        self._unequal = frozenset(
            (term.key, value)
            for term in self.requirements
            if term.operator in _NONE_OF
            for value in term.values
        )
        self._absent = frozenset(term.key for term in self.requirements if term.operator == DOES_NOT_EXIST)
        self._rest = tuple(
            term
            for term in self.requirements
            if term.operator in (EXISTS, GREATER_THAN, LESS_THAN)
            or (term.operator in _ONE_OF and len(term.values) != 1)
        )

    def matches(self, labels: Labels) -> bool:
        get = labels.get
        for key, value in self._equal:
            if get(key) != value:
                return False
        for term in self._rest:
            if not term.matches(labels):
                return False
        if self._unequal and not self._unequal.isdisjoint(labels.items()):
            return False
        if self._absent and not self._absent.isdisjoint(labels):
            return False
        return self.selectable

    @property
    def empty(self) -> bool:
        """Whether the selector matches everything."""
        return self.selectable and not self.requirements

    def add(self, *requirements: Requirement) -> Selector:
        return Selector((*self.requirements, *requirements)) if self.selectable else self

    def __str__(self) -> str:
        return ",".join(map(str, self.requirements))

    def __repr__(self) -> str:
        return f"Selector({str(self)!r})" if self.selectable else "NOTHING"

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Selector):
            return NotImplemented
        return self.requirements == other.requirements and self.selectable == other.selectable

    def __hash__(self) -> int:
        return hash((self.requirements, self.selectable))


EVERYTHING: Final = Selector()
NOTHING: Final = Selector(selectable=False)


def selector_from_set(labels: Labels) -> Selector:
    """Returns a selector that requires all of these labels. The labels are not validated."""
    return (
        Selector(Requirement(key, EQUALS, (value,)) for key, value in labels.items())
        if labels
        else EVERYTHING
    )


_OPERATOR_BY_API_NAME: Final = frozendict(
    {"In": IN, "NotIn": NOT_IN, "Exists": EXISTS, "DoesNotExist": DOES_NOT_EXIST}
)


def from_label_selector(selector: LabelSelector | None) -> Selector:
    """Converts a LabelSelector. None matches nothing, and {} matches everything. Raises SelectorError."""
    if selector is None:
        return NOTHING
    return _build_selector(tuple(selector.match_labels.items()), tuple(selector.match_expressions))


@memoize(4096)
def _build_selector(
    labels: tuple[tuple[str, str], ...], expressions: tuple[LabelSelectorRequirement, ...]
) -> Selector:
    terms = [new_requirement(key, EQUALS, (value,)) for key, value in labels]
    for expression in expressions:
        operator = _OPERATOR_BY_API_NAME.get(expression.operator)
        if operator is None:
            raise SelectorError(f'"{expression.operator}" is not a valid label selector operator')
        terms.append(new_requirement(expression.key, operator, expression.values))
    return Selector(terms) if terms else EVERYTHING


def parse_selector_or_match_nothing(selector: LabelSelector | None) -> Selector:
    """Converts a LabelSelector. A malformed selector, which older releases may have stored, matches nothing."""
    try:
        return from_label_selector(selector)
    except SelectorError:
        return NOTHING


def matches_without_validation(selector: LabelSelector | Labels | None, labels: Labels) -> bool:
    """Returns whether the labels match, assuming that the selector is valid.

    Skipping validation makes this function fifty times faster, which helps when searching through many
    selectors.
    """
    if not isinstance(selector, LabelSelector):
        return selector is not None and selector.items() <= labels.items()
    return selector.match_labels.items() <= labels.items() and all(
        Requirement(each.key, _OPERATOR_BY_API_NAME[each.operator], each.values).matches(labels)
        for each in selector.match_expressions
        if each.operator in _OPERATOR_BY_API_NAME
    )


def matches_if_selector_is_valid(selector: LabelSelector | None, labels: Labels) -> bool:
    return matches_without_validation(selector, labels) and parse_selector_or_match_nothing(selector).matches(
        labels
    )


def format_label_selector(selector: LabelSelector | None) -> str:
    """Formats a selector for a table: `<none>` if it has no requirements, and `<error>` if it is malformed."""
    try:
        return str(from_label_selector(selector)) or "<none>"
    except SelectorError:
        return "<error>"


@memoize(1024)
def parse_label_selector(text: str) -> Selector:
    """Parses a selector such as `a=b,c!=d,e in (f,g),!h,x>1`. Raises SelectorError."""
    terms = _Parser(text).parse()
    return Selector(terms) if terms else EVERYTHING


_KEYWORDS: Final = (IN, NOT_IN)
_RESERVED_TOKENS: Final = frozenset({*_KEYWORDS, "==", "!=", "=", "!", ">", "<", "(", ")", ","})
_OPERATOR_BY_SYMBOL: Final = frozendict(
    {
        "in": IN,
        "notin": NOT_IN,
        "=": EQUALS,
        "==": DOUBLE_EQUALS,
        "!=": NOT_EQUALS,
        ">": GREATER_THAN,
        "<": LESS_THAN,
    }
)
_TOKEN: Final = re.compile(r"[=!]=|[=!><(),]|[^=!><(), \t\r\n]+")
_END: Final = ""
_IDENTIFIER: Final = "identifier"

Token = tuple[str, str]
"""A (kind, text) pair. The kind is a symbol, a keyword, `identifier`, or '' for the end of the input."""


def _tokenize(text: str) -> list[Token]:
    words: list[str] = _TOKEN.findall(text)
    return [(word if word in _RESERVED_TOKENS else _IDENTIFIER, word) for word in words] + [(_END, "")]


class _Parser:
    """A recursive descent parser. `in` and `notin` are keywords only where an operator is expected."""

    def __init__(self, text: str) -> None:
        self._tokens = _tokenize(text)
        self._position = 0

    def _peek(self) -> Token:
        kind, text = self._tokens[self._position]
        return (_IDENTIFIER if kind in _KEYWORDS else kind), text

    def _consume(self) -> Token:
        token = self._peek()
        if self._position < len(self._tokens) - 1:
            self._position += 1
        return token

    def parse(self) -> list[Requirement]:
        terms: list[Requirement] = []
        while True:
            kind, text = self._peek()
            if kind == _END:
                return terms
            if kind not in (_IDENTIFIER, "!"):
                raise SelectorError(f"found '{text}', expected: !, identifier, or 'end of string'")
            try:
                terms.append(self._parse_requirement())
            except SelectorError as error:
                raise SelectorError(f"unable to parse requirement: {error}") from None
            kind, text = self._consume()
            if kind == _END:
                return terms
            if kind != ",":
                raise SelectorError(f"found '{text}', expected: ',' or 'end of string'")
            kind, text = self._peek()
            if kind not in (_IDENTIFIER, "!"):
                raise SelectorError(f"found '{text}', expected: identifier after ','")

    def _parse_requirement(self) -> Requirement:
        kind, key = self._consume()
        negated = kind == "!"
        if negated:
            kind, key = self._consume()
        if kind != _IDENTIFIER:
            raise SelectorError(f"found '{key}', expected: identifier")
        if complaints := names.check_label_key(key):
            raise SelectorError(f"<nil>: {field.invalid(Path(''), key, '; '.join(complaints)).body}")
        if negated:
            return new_requirement(key, DOES_NOT_EXIST)
        if self._peek()[0] in (_END, ","):
            return new_requirement(key, EXISTS)
        operator = self._parse_operator()
        values = self._parse_value_set() if operator in (IN, NOT_IN) else self._parse_exact_value()
        return new_requirement(key, operator, sorted(set(values)))

    def _parse_operator(self) -> str:
        kind, text = self._tokens[self._position]
        self._consume()
        if kind not in _OPERATOR_BY_SYMBOL:
            raise SelectorError(f"found '{text}', expected: {', '.join(_BINARY_OPERATORS)}")
        return _OPERATOR_BY_SYMBOL[kind]

    def _parse_exact_value(self) -> list[str]:
        if self._peek()[0] in (_END, ","):
            return [""]
        kind, text = self._consume()
        if kind != _IDENTIFIER:
            raise SelectorError(f"found '{text}', expected: identifier")
        return [text]

    def _parse_value_set(self) -> list[str]:
        kind, text = self._consume()
        if kind != "(":
            raise SelectorError(f"found '{text}' expected: '('")
        kind, text = self._peek()
        if kind not in (_IDENTIFIER, ",", ")"):
            raise SelectorError(f"found '{text}', expected: ',', ')' or identifier")
        values: list[str] = []
        while True:
            if self._peek()[0] == _IDENTIFIER:
                values.append(self._consume()[1])
                kind, text = self._peek()
                if kind not in (",", ")"):
                    raise SelectorError(f"found '{text}', expected: ',' or ')'")
            else:
                values.append("")
            kind, text = self._consume()
            if kind == ")":
                return values
            if kind != ",":
                raise SelectorError(f"found '{text}', expected: ',', or identifier")
