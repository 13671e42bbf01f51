"""Parses query parameters into the options of a verb, with the same errors as upstream.

Source of the semantics: k8s.io/apimachinery's conversion of query parameters and its validation of Get-,
List-, Create-, Update-, Patch- and DeleteOptions. Unknown parameters are ignored. If a parameter is repeated,
its first value counts.
"""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final, TypeVar

from msgspec import Struct
from msgspec.structs import fields, replace

from kube.api.releases.features import LATEST, Features
from kube.api.validation_base.field import Field, errors_of
from kube.api.validation_base.metadata import validate_field_manager
from kube.apimachinery.errors import bad_request, invalid
from kube.apimachinery.field import FieldError
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apimachinery.time import Time, TimeError
from kube.apiserver.endpoints.requestinfo import is_true
from kube.apiserver.http.messages import Query, first
from kube.base.cache import memoize
from kube.base.on_demand import OnDemand
from kube.client.interface import NO_OPTIONS, Options

if TYPE_CHECKING:
    from kube.apiserver.registry import deletion
else:  # the kubelet server also parses options but never deletes
    deletion = OnDemand("kube.apiserver.registry.deletion")

T = TypeVar("T", bound=Struct)

MAX_FIELD_MANAGER: Final = 128
FIELD_VALIDATION: Final = ("", "Ignore", "Strict", "Warn")
EXACT: Final = "Exact"
NOT_OLDER_THAN: Final = "NotOlderThan"

_WITH_CONTINUE: Final = "resourceVersionMatch is forbidden when continue is provided"
_MAX_PORTS: Final = 100
_INT64: Final = range(-(2**63), 2**63)


def parse_options(verb: str, query: Query, features: Features = LATEST) -> Options:
    """Parses the query into the verb's options. A DELETE body may override them later. Raises ApiError 400 or 422."""
    if not query:
        return NO_OPTIONS
    return _listing(verb, features)(query) if verb == "watch" else _PARSERS[verb](query)


def complete_options(verb: str, options: Options, features: Features = LATEST) -> Options:
    """Validates and defaults options like ``parse_options``, for options that did not come from a query
    string. Raises ApiError 422.
    """
    if verb in ("list", "deletecollection", "watch"):
        _refuse(
            "ListOptions",
            errors_of(_validate_watch if verb == "watch" else _validate_list, options, features=features),
        )
    elif manager := options.field_manager:
        _refuse(
            f"{verb.capitalize()}Options", errors_of(_validate_write, manager, (), options.field_validation)
        )
    return _with_watch_defaults(options) if verb == "watch" and "WatchList" in features else options


def _with_watch_defaults(options: Options) -> Options:
    """Treats a watch that starts with the existing objects as a streaming list. The only visible difference
    is in its bookmarks.
    """
    is_implied = options.send_initial_events is None and options.resource_version in (None, "", "0")
    if is_implied and options.allow_watch_bookmarks:
        return replace(options, send_initial_events=True, resource_version_match=NOT_OLDER_THAN)
    return options


def parse_parameters(kind: type[T], query: Query) -> T:
    """Parses the query into the options object of a log, exec or similar request. Raises ApiError 400."""
    found = {
        field.name: _PARAMETERS[field.encode_name](query, field.encode_name)
        for field in fields(kind)
        if field.encode_name in query and field.encode_name in _PARAMETERS
    }
    return kind(**found)


def _get(query: Query) -> Options:
    return Options(resource_version=_version(query))


def _listing(verb: str, features: Features = LATEST) -> Callable[[Query], Options]:
    """Returns the query parser for list, watch or deletecollection."""

    def parse(query: Query) -> Options:
        options = Options(
            resource_version=_version(query),
            resource_version_match=first(query, "resourceVersionMatch"),
            label_selector=first(query, "labelSelector"),
            field_selector=first(query, "fieldSelector"),
            limit=_int(query, "limit") or 0,
            continue_=first(query, "continue"),
            timeout_seconds=_int(query, "timeoutSeconds"),
            allow_watch_bookmarks=_bool(query, "allowWatchBookmarks") or False,
            send_initial_events=_bool(query, "sendInitialEvents"),
        )
        return complete_options(verb, options, features)

    return parse


def _delete_collection(query: Query) -> Options:
    listed = _PARSERS["list"](query)
    return replace(listed, dry_run=bool(query.get("dryRun")), delete=_delete_options(query))


def _delete(query: Query) -> Options:
    return Options(dry_run=bool(query.get("dryRun")), delete=_delete_options(query))


def _write(kind: str) -> Callable[[Query], Options]:
    def parse(query: Query) -> Options:
        dry_run = tuple(query.get("dryRun", ()))
        manager = first(query, "fieldManager")
        validation = first(query, "fieldValidation")
        errors = errors_of(_validate_write, manager, dry_run, validation)
        force = _bool(query, "force") if kind == "PatchOptions" else None
        _refuse(kind, errors)
        return Options(dry_run=bool(dry_run), field_manager=manager, field_validation=validation, force=force)

    return parse


def _delete_options(query: Query) -> DeleteOptions:
    options = DeleteOptions(
        grace_period_seconds=_int(query, "gracePeriodSeconds"),
        orphan_dependents=_bool(query, "orphanDependents"),
        propagation_policy=first(query, "propagationPolicy") if "propagationPolicy" in query else None,
        dry_run=tuple(query.get("dryRun", ())),
        ignore_store_read_error_with_cluster_breaking_potential=_bool(
            query, "ignoreStoreReadErrorWithClusterBreakingPotential"
        ),
    )
    deletion.check_delete_options(options)
    return options


def _validate_list(options: Options, field: Field) -> None:
    at = field.child("resourceVersionMatch")
    if match := options.resource_version_match:
        if not options.resource_version:
            at.forbidden("resourceVersionMatch is forbidden unless resourceVersion is provided")
        if options.continue_:
            at.forbidden(_WITH_CONTINUE)
        at.choice(match, (EXACT, NOT_OLDER_THAN, ""), named=False)
        if match == EXACT and options.resource_version == "0":
            at.forbidden('resourceVersionMatch "exact" is forbidden for resourceVersion "0"')
    if options.send_initial_events is not None:
        field.child("sendInitialEvents").forbidden("sendInitialEvents is forbidden for list")


def _validate_watch(options: Options, field: Field) -> None:
    at, match = field.child("resourceVersionMatch"), options.resource_version_match
    if options.send_initial_events is not None and match != NOT_OLDER_THAN:
        at.forbidden(f"sendInitialEvents requires setting resourceVersionMatch to {NOT_OLDER_THAN}")
    if options.send_initial_events is not None and "WatchList" not in field.features:
        why = "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled"
        field.child("sendInitialEvents").forbidden(why)
    if match:
        if options.send_initial_events is None:
            at.forbidden("resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided")
        at.choice(match, (NOT_OLDER_THAN,), named=False)
        if options.continue_:
            at.forbidden(_WITH_CONTINUE)


def _validate_write(manager: str, dry_run: tuple[str, ...], validation: str, field: Field) -> None:
    # Skip the other checks, whose errors would repeat the long name.
    if len(manager.encode()) > MAX_FIELD_MANAGER:
        field.child("fieldManager").too_long(MAX_FIELD_MANAGER)
    else:
        validate_field_manager(manager, field.child("fieldManager"))
    if set(dry_run) - {"All"}:
        field.child("dryRun").not_supported(dry_run, ("All",))
    field.child("fieldValidation").choice(validation, FIELD_VALIDATION, named=False)


_PARSERS: Final[dict[str, Callable[[Query], Options]]] = {
    "get": _get,
    "list": _listing("list"),
    "create": _write("CreateOptions"),
    "update": _write("UpdateOptions"),
    "patch": _write("PatchOptions"),
    "delete": _delete,
    "deletecollection": _delete_collection,
}


def _refuse(kind: str, errors: list[FieldError]) -> None:
    if errors:
        raise invalid(f"{kind}.meta.k8s.io", "", errors)


def _version(query: Query) -> str | None:
    return first(query, "resourceVersion") if "resourceVersion" in query else None


def _bool(query: Query, key: str) -> bool | None:
    values = query.get(key)
    return is_true(values[0]) if values else None


def _int(query: Query, key: str) -> int | None:
    """Parses as Go's strconv.ParseInt does with base 10 and 64 bits, with the same errors."""
    values = query.get(key)
    if not values:
        return None
    text = values[0]
    digits = text[1:] if text[:1] in ("+", "-") else text
    if not (digits.isascii() and digits.isdecimal()):
        raise bad_request(f"strconv.ParseInt: parsing {quote(text)}: invalid syntax")
    if len(digits.lstrip("0")) > 19 or (number := int(text)) not in _INT64:
        raise bad_request(f"strconv.ParseInt: parsing {quote(text)}: value out of range")
    return number


def _moment(query: Query, key: str) -> Time | None:
    text = first(query, key)
    try:
        return Time(text) if text not in ("", "null") else None
    except TimeError as error:
        raise bad_request(str(error)) from None


def _ports(query: Query, key: str) -> tuple[int, ...]:
    numbers = ",".join(query[key]).split(",")
    for number in numbers:
        fault = "value out of range" if number.isascii() and number.isdecimal() else "invalid syntax"
        if fault == "invalid syntax" or len(number.lstrip("0")) > 5 or int(number) > 65535:
            why = f"strconv.ParseUint: parsing {quote(number)}: {fault}"
            raise bad_request(f"cannot convert to []int32: {why}")
    if len(numbers) > _MAX_PORTS:
        raise bad_request(f"at most {_MAX_PORTS} ports can be forwarded over one WebSocket")
    return tuple(int(number) for number in numbers)


_PARAMETERS: Final[Mapping[str, Callable[[Query, str], Any]]] = {
    "command": lambda query, key: tuple(query[key]),
    "container": first,
    "follow": _bool,
    "insecureSkipTLSVerifyBackend": _bool,
    "limitBytes": _int,
    "ports": _ports,
    "previous": _bool,
    "sinceSeconds": _int,
    "sinceTime": _moment,
    "stderr": _bool,
    "stdin": _bool,
    "stdout": _bool,
    "stream": first,
    "tailLines": _int,
    "timestamps": _bool,
    "tty": _bool,
}
"""Maps each query parameter name to its parser, for all options types."""


@memoize(256)
def user_agent_manager(user_agent: str) -> str:
    """Returns the default field manager for a write: the user agent up to the first slash."""
    name = "".join(character for character in user_agent.partition("/")[0] if character.isprintable())
    return name.encode()[:MAX_FIELD_MANAGER].decode("utf-8", "ignore")
