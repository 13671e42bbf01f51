"""Template functions from Go's text/template, plus the sprig functions that object templates use."""

import base64
import hashlib
import json
import math
import operator
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from functools import partial, reduce
from typing import Any, Final

from kube.apimachinery.gofmt import format_number

MAX_GENERATED_LENGTH: Final = 100_000
_VERB: Final = re.compile(r"%([-+ 0#]*\d*(?:\.\d+)?)([a-zA-Z%])")


class TemplateError(ValueError):
    """A template cannot be rendered."""


def format_like_go(value: Any) -> str:
    """Formats a value as Go prints it."""
    match value:
        case str():
            return value
        case None:
            return "<no value>"
        case bool():
            return str(value).lower()
        case float():
            return format_number(value)
        case list() | tuple():
            return f"[{' '.join(map(format_like_go, value))}]"
        case dict():
            return (
                f"map[{' '.join([f'{key}:{format_like_go(each)}' for key, each in sorted(value.items())])}]"
            )
    return str(value)


def quote_template_value(value: Any) -> str:
    """Implements KWOK's ``Quote``, which always produces a JSON string."""
    return json.dumps(value if isinstance(value, str) else json.dumps(value, separators=(",", ":")))


def to_single_line_yaml(value: Any, indent: int = 0) -> str:
    """Implements KWOK's ``YAML`` by emitting JSON, which is valid YAML and fits on one line."""
    _check_length(indent)
    text = json.dumps(value)
    return f"\n{'  ' * indent}{text}" if indent > 0 else text


def _printf(form: str, *values: Any) -> str:
    rest = iter(values)
    all_flags = " ".join(found[1] for found in _VERB.finditer(form))
    _check_length(sum(map(int, re.findall(r"\d+", all_flags))))

    def format_verb(found: re.Match[str]) -> str:
        flags, verb = found[1], found[2]
        if verb == "%":
            return "%"
        value = next(rest, None)
        if verb == "q":
            return json.dumps(format_like_go(value))
        if verb in "dxXofeg" and isinstance(value, int | float):
            return f"%{flags}{verb}" % value
        return f"%{flags}s" % format_like_go(value)

    return _VERB.sub(format_verb, form)


def _index_nested_value(value: Any, *keys: Any) -> Any:
    for key in keys:
        if value is None:
            return None
        value = value.get(key) if isinstance(value, dict) else value[key]
    return value


def _to_float(value: Any) -> float:
    """As in sprig, whatever is not a number counts as 0."""
    try:
        return float(value)
    except TypeError, ValueError:
        return 0.0


def _to_int(value: Any) -> int:
    return int(value if isinstance(value, int) else _atoi(str(value)) or _to_float(value))


def _atoi(text: str) -> int:
    return int(text) if re.fullmatch(r"[-+]?[0-9]{1,19}", text) else 0


def _divide(first: Any, second: Any) -> int:
    """Go rounds towards zero."""
    return int(Decimal(_to_int(first)) // _to_int(second))


def _calculate(operation: Callable[[Decimal, Decimal], Decimal], *values: Any) -> float:
    return float(reduce(operation, (Decimal(repr(_to_float(each))) for each in values)))


def _round(value: Any, places: int, threshold: float = 0.5) -> float:
    scaled = _to_float(value) * 10.0**places
    return (math.ceil(scaled) if math.modf(scaled)[0] >= threshold else math.floor(scaled)) / 10.0**places


def _dig(*arguments: Any) -> Any:
    *keys, default, values = arguments
    found = _index_nested_value(values, *keys)
    return default if found is None else found


def _indent(spaces: int, text: str) -> str:
    lines = text.split("\n")
    _check_length(spaces * len(lines))
    return "\n".join([" " * spaces + line for line in lines])


def _repeat(count: int, text: str) -> str:
    _check_length(count * len(text))
    return text * count


def _replace(old: str, new: str, text: str) -> str:
    _check_length(text.count(old) * (len(new) - len(old)))
    return text.replace(old, new)


def _join(separator: str, values: Any) -> str:
    _check_length(len(separator) * len(values))
    return separator.join(map(format_like_go, values))


def _check_length(added: int) -> None:
    if added > MAX_GENERATED_LENGTH:
        raise ValueError("the text gets too long")


def _until_step(start: int, stop: int, step: int) -> list[int]:
    numbers = range(start, stop, step) if step else range(0)
    if len(numbers) > MAX_GENERATED_LENGTH:
        raise ValueError("the list gets too long")
    return list(numbers)


FUNCTIONS: Final[Mapping[str, Callable[..., Any]]] = frozendict(
    {
        # Go built-ins
        "not": lambda value: not value,
        "eq": lambda first, *others: any(first == other for other in others),
        "ne": lambda first, second: first != second,
        "lt": lambda first, second: first < second,
        "le": lambda first, second: first <= second,
        "gt": lambda first, second: first > second,
        "ge": lambda first, second: first >= second,
        "len": len,
        "index": _index_nested_value,
        "slice": lambda value, start=0, end=None: value[start:end],
        "print": lambda *values: "".join(map(format_like_go, values)),
        "println": lambda *values: " ".join(map(format_like_go, values)) + "\n",
        "printf": _printf,
        # KWOK functions
        "Quote": quote_template_value,
        "YAML": to_single_line_yaml,
        # sprig functions
        "default": lambda default, value=None: value or default,
        "empty": lambda value: not value,
        "coalesce": lambda *values: next((value for value in values if value), None),
        "ternary": lambda yes, no, test: yes if test else no,
        "quote": lambda *values: " ".join(
            [json.dumps(format_like_go(value)) for value in values if value is not None]
        ),
        "squote": lambda *values: " ".join(
            [f"'{format_like_go(value)}'" for value in values if value is not None]
        ),
        "toString": format_like_go,
        "toJson": lambda value: json.dumps(value, separators=(",", ":"), sort_keys=True),
        "fromJson": json.loads,
        "upper": str.upper,
        "lower": str.lower,
        "title": str.title,
        "trim": str.strip,
        "trimAll": lambda signs, text: text.strip(signs),
        "trimPrefix": lambda prefix, text: text.removeprefix(prefix),
        "trimSuffix": lambda suffix, text: text.removesuffix(suffix),
        "trunc": lambda length, text: text[:length] if length >= 0 else text[length:],
        "replace": _replace,
        "contains": lambda part, text: part in text,
        "hasPrefix": lambda prefix, text: text.startswith(prefix),
        "hasSuffix": lambda suffix, text: text.endswith(suffix),
        "repeat": _repeat,
        "indent": _indent,
        "nindent": lambda spaces, text: f"\n{_indent(spaces, text)}",
        "join": _join,
        "cat": lambda *values: " ".join(format_like_go(each) for each in values if each is not None),
        "split": lambda separator, text: {
            f"_{index}": each for index, each in enumerate(text.split(separator))
        },
        "splitList": lambda separator, text: text.split(separator),
        "b64enc": lambda text: base64.b64encode(text.encode()).decode(),
        "b64dec": lambda text: base64.b64decode(text).decode(),
        "sha256sum": lambda text: hashlib.sha256(text.encode()).hexdigest(),
        "list": lambda *values: list(values),
        "first": lambda values: values[0] if values else None,
        "last": lambda values: values[-1] if values else None,
        "rest": lambda values: values[1:],
        "append": lambda values, value: [*values, value],
        "concat": lambda *lists: [value for values in lists for value in values],
        "has": lambda value, values: value in values,
        "until": lambda count: _until_step(0, count, 1 if count >= 0 else -1),
        "untilStep": _until_step,
        "prepend": lambda values, value: [value, *values],
        "reverse": lambda values: values[::-1],
        "compact": lambda values: list(filter(None, values)),
        "sortAlpha": lambda values: sorted(map(format_like_go, values)),
        "all": lambda *values: all(values),
        "any": lambda *values: any(values),
        "dig": _dig,
        "pick": lambda values, *keys: {key: values[key] for key in keys if key in values},
        "dict": lambda *pairs: dict(zip(map(str, pairs[::2]), pairs[1::2], strict=True)),
        "get": lambda values, key: values.get(key, ""),
        "hasKey": lambda values, key: key in values,
        "keys": lambda *maps: [key for each in maps for key in each],
        "values": lambda each: list(each.values()),
        "int": _to_int,
        "int64": _to_int,
        "atoi": _atoi,
        "float64": _to_float,
        "ceil": lambda value: float(math.ceil(_to_float(value))),
        "floor": lambda value: float(math.floor(_to_float(value))),
        "round": _round,
        "addf": partial(_calculate, operator.add, 0),
        "add1f": partial(_calculate, operator.add, 1),
        "subf": partial(_calculate, operator.sub),
        "mulf": partial(_calculate, operator.mul),
        "divf": partial(_calculate, operator.truediv),
        "maxf": partial(_calculate, max),
        "minf": partial(_calculate, min),
        "add": lambda *values: sum(map(_to_int, values)),
        "add1": lambda value: _to_int(value) + 1,
        "sub": lambda first, second: _to_int(first) - _to_int(second),
        "mul": lambda *values: math.prod(map(_to_int, values)),
        "div": _divide,
        "mod": lambda first, second: _to_int(first) - _divide(first, second) * _to_int(second),
        "max": lambda *values: max(map(_to_int, values)),
        "min": lambda *values: min(map(_to_int, values)),
    }
)
