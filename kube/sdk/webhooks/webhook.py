"""Declares the webhook functions of a kind."""

import inspect
from collections.abc import Awaitable, Callable, Sequence
from math import ceil
from typing import Any, Concatenate, Final, Literal, NamedTuple, get_type_hints

from kube.apimachinery.labels import parse_label_selector
from kube.base.arguments import explain_unknown_arguments, require_lists
from kube.base.durations import Span, parse_positive_duration
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, get_api_version_and_kind, is_user_class
from kube.client.typed import Selector, build_request_options

_OPTIONAL_PARAMETERS: Final = ("old", "client", "request", "warnings")
_MAX_TIMEOUT_SECONDS: Final = 30
_SELECTOR_OPERATORS: Final = frozendict(
    {
        **dict.fromkeys(("=", "==", "in"), "In"),
        **dict.fromkeys(("!=", "notin"), "NotIn"),
        "exists": "Exists",
        "!": "DoesNotExist",
    }
)


class Admission(NamedTuple):
    """A function that the API server calls before it stores an object."""

    type: Literal["mutate", "validate"]
    function: Callable[..., Any]
    parameters: tuple[str, ...]
    """The optional parameters that it has."""
    operations: tuple[str, ...]
    settings: dict[str, Any]
    """Further fields of its entry in a webhook configuration."""


class Conversion(NamedTuple):
    classes: tuple[type[Any], ...]
    """The versions of the kind. The first is the hub, which all others convert to and from."""
    functions: dict[tuple[type, type], Callable[[Any], Any]]


class Webhook[T: HasMetadata = Any]:
    """The webhooks of one kind, which an ``Operator`` serves. Each function may be ``async``.

    ``default(obj)`` returns the object to store, and ``validate(obj)`` returns None. An exception rejects the
    request with its message. Both also get the parameters that they declare, by name: ``old`` (the stored
    object, or None), ``client``, ``request`` (the AdmissionRequest) and ``warnings`` (a list to append to).

    ``convert`` has two functions for each other version of a class, one from ``kind`` and one back. Their
    annotations name the versions.

    The other arguments apply to ``default`` and ``validate``. Only ``validate`` is called for a DELETE.
    """

    @explain_unknown_arguments
    def __init__(
        self,
        kind: Kind[T],
        *,
        default: Callable[Concatenate[T, ...], T | Awaitable[T]] | None = None,
        validate: Callable[Concatenate[T, ...], Awaitable[None] | None] | None = None,
        convert: Sequence[Callable[[Any], object]] = (),
        operations: Sequence[Literal["CREATE", "UPDATE", "DELETE"]] = ("CREATE", "UPDATE"),
        label_selector: Selector = "",
        namespace_selector: Selector = "",
        failure_policy: Literal["Fail", "Ignore"] = "Fail",
        timeout: Span = 10,
    ) -> None:
        if default is None and validate is None and not convert:
            raise TypeError("a Webhook needs a function: pass default, validate or convert")
        if not operations or not set(operations) <= {"CREATE", "UPDATE", "DELETE"}:
            raise ValueError(f'operations is a list of "CREATE", "UPDATE" and "DELETE", not {operations!r}')
        require_lists("Webhook", convert=convert, operations=operations)
        if failure_policy not in ("Fail", "Ignore"):
            raise ValueError(f'failure_policy is "Fail" or "Ignore", not {failure_policy!r}')
        seconds = ceil(parse_positive_duration(timeout, "the timeout"))
        if seconds > _MAX_TIMEOUT_SECONDS:
            raise ValueError(f"the timeout of a webhook is at most {_MAX_TIMEOUT_SECONDS}s, not {timeout!r}")
        settings: dict[str, Any] = {"failurePolicy": failure_policy, "timeoutSeconds": seconds}
        if label_selector:
            settings["objectSelector"] = _build_selector(label_selector)
        if namespace_selector:
            settings["namespaceSelector"] = _build_selector(namespace_selector)
        self._kind = kind
        self._functions: list[Admission | Conversion] = []
        if default is not None:
            writes = tuple(each for each in operations if each != "DELETE")
            if not writes:
                raise ValueError("default is never called for a DELETE: use validate")
            self._functions.append(Admission("mutate", default, _find_parameters(default), writes, settings))
        if validate is not None:
            parameters = _find_parameters(validate)
            self._functions.append(Admission("validate", validate, parameters, tuple(operations), settings))
        if convert:
            self._functions.append(_build_conversion(kind, convert))


def list_functions(webhooks: Sequence[Webhook[Any]]) -> list[tuple[Kind[Any], Admission | Conversion]]:
    return [(each._kind, function) for each in webhooks for function in each._functions]  # noqa: SLF001  # this module's class


def _find_parameters(function: Callable[..., Any]) -> tuple[str, ...]:
    try:
        signature = inspect.signature(function)
        names = tuple(each for each in list(signature.parameters)[1:] if each in _OPTIONAL_PARAMETERS)
        signature.bind("obj", **dict.fromkeys(names))
    except TypeError, ValueError:
        raise TypeError(
            f"{function!r} has to take the object, and may take parameters named {', '.join(_OPTIONAL_PARAMETERS)}"
        ) from None
    return names


def _build_selector(selector: Selector) -> dict[str, Any]:
    expressions = []
    for term in parse_label_selector(
        build_request_options(label_selector=selector).label_selector
    ).requirements:
        if term.operator not in _SELECTOR_OPERATORS:
            raise ValueError(f"the selector of a webhook can't compare numbers, as {selector!r} does")
        operator = _SELECTOR_OPERATORS[term.operator]
        expressions.append({"key": term.key, "operator": operator, "values": list(term.values)})
    return {"matchExpressions": expressions}


def _build_conversion(hub: object, given: object) -> Conversion:
    if not is_user_class(hub) or not isinstance(given, Sequence):
        raise TypeError("convert needs a class and a list, as in Webhook(Site, convert=[to_v2, from_v2])")
    functions = {_find_versions(each): each for each in given}
    if len(functions) < len(given):
        raise TypeError("convert has two functions for the same pair of versions")
    for source, target in functions:
        if (source is hub) == (target is hub) or _get_group_kind(source) != _get_group_kind(target):
            raise TypeError(
                f"a function converts {source.__name__} to {target.__name__}, but each has to convert "
                f"between {hub.__name__} and another version of that kind"
            )
        if (target, source) not in functions:
            raise TypeError(f"convert lacks a function from {target.__name__} to {source.__name__}")
    return Conversion((hub, *(target for source, target in functions if source is hub)), functions)


def _find_versions(function: Callable[..., Any]) -> tuple[type, type]:
    message = f"{function!r} has to name two classes, as in `def to_v2(site: Site) -> SiteV2`"
    try:
        hints = get_type_hints(function)
        (name,) = inspect.signature(function).parameters
    except (NameError, TypeError, ValueError) as error:
        raise TypeError(message) from error
    if not (is_user_class(hints.get(name)) and is_user_class(hints.get("return"))):
        raise TypeError(message)
    return hints[name], hints["return"]


def _get_group_kind(cls: type) -> tuple[str, str]:
    api_version, kind = get_api_version_and_kind(cls)
    return api_version.rpartition("/")[0], kind
