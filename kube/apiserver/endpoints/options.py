"""Parses query parameters into the options of a verb, with the same errors as upstream.

Source of the semantics: k8s.io/apimachinery's conversion of query parameters and its validation of Get-,
List-, Create-, Update-, Patch- and DeleteOptions. Unknown parameters are ignored. If a parameter is repeated,
its first value counts.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import fields, replace

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.validation_base.field import Field, collect_errors
from kube.api.validation_base.metadata import validate_field_manager
from kube.apimachinery.errors import bad_request, invalid
from kube.apimachinery.field import FieldError
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apimachinery.time import Time, TimeError
from kube.apiserver.endpoints.requestinfo import parse_query_bool
from kube.apiserver.http.messages import Query, first_query_value
from kube.base.cache import memoize
from kube.client.interface import NO_OPTIONS, RequestOptions
lazy from kube.apiserver.registry import deletion

MAX_FIELD_MANAGER: Final = 128
FIELD_VALIDATION: Final = ("", "Ignore", "Strict", "Warn")
EXACT: Final = "Exact"
NOT_OLDER_THAN: Final = "NotOlderThan"

_MATCH_WITH_CONTINUE_MESSAGE: Final = "resourceVersionMatch is forbidden when continue is provided"
_MAX_PORTS: Final = 100
_INT64: Final = range(-(2**63), 2**63)


def parse_options(verb: str, query: Query, features: EnabledFeatureGates = LATEST) -> RequestOptions:
    """Parses the query into the verb's options. A DELETE body may override them later. Raises ApiError 400 or 422."""
    if not query:
        return NO_OPTIONS
    return _make_list_options_parser(verb, features)(query) if verb == "watch" else _PARSERS[verb](query)


def validate_and_default_options(
    verb: str, options: RequestOptions, features: EnabledFeatureGates = LATEST
) -> RequestOptions:
    """Validates and defaults options like ``parse_options``, for options that did not come from a query
    string. Raises ApiError 422.
    """
    if verb in ("list", "deletecollection", "watch"):
        _raise_if_invalid(
            "ListOptions",
            collect_errors(
                _validate_watch_options if verb == "watch" else _validate_list, options, features=features
            ),
        )
    elif manager := options.field_manager:
        _raise_if_invalid(
            f"{verb.capitalize()}Options",
            collect_errors(_validate_write_options, manager, (), options.field_validation),
        )
    return _with_watch_defaults(options) if verb == "watch" and "WatchList" in features else options


def _with_watch_defaults(options: RequestOptions) -> RequestOptions:
    """Applies the default for a watch's sendInitialEvents."""
    is_implied = options.send_initial_events is None and options.resource_version in (None, "", "0")
    if is_implied and options.allow_watch_bookmarks:
        return replace(options, send_initial_events=True, resource_version_match=NOT_OLDER_THAN)
    return options


def parse_parameters[T: Struct](kind: type[T], query: Query) -> T:
    """Parses the query into the options object of a log, exec or similar request. Raises ApiError 400."""
    found = {
        field.name: _PARAMETERS[field.encode_name](query, field.encode_name)
        for field in fields(kind)
        if field.encode_name in query and field.encode_name in _PARAMETERS
    }
    return kind(**found)


def _parse_get_options(query: Query) -> RequestOptions:
    if "export" in query and _parse_bool(query, "export"):
        raise bad_request("the export parameter, deprecated since v1.14, is no longer supported")
    return RequestOptions(resource_version=_parse_resource_version(query))


def _make_list_options_parser(
    verb: str, features: EnabledFeatureGates = LATEST
) -> Callable[[Query], RequestOptions]:
    """Returns the query parser for list, watch or deletecollection."""

    def parse(query: Query) -> RequestOptions:
        options = RequestOptions(
            resource_version=_parse_resource_version(query),
            resource_version_match=first_query_value(query, "resourceVersionMatch"),
            label_selector=first_query_value(query, "labelSelector"),
            field_selector=first_query_value(query, "fieldSelector"),
            shard_selector=first_query_value(query, "shardSelector"),
            limit=_parse_int(query, "limit") or 0,
            continue_=first_query_value(query, "continue"),
            timeout_seconds=_parse_int(query, "timeoutSeconds"),
            allow_watch_bookmarks=_parse_bool(query, "allowWatchBookmarks") or False,
            send_initial_events=_parse_bool(query, "sendInitialEvents"),
        )
        return validate_and_default_options(verb, options, features)

    return parse


def _parse_delete_collection(query: Query) -> RequestOptions:
    listed = _PARSERS["list"](query)
    return replace(listed, dry_run=bool(query.get("dryRun")), delete=_parse_delete_options(query))


def _parse_delete_query(query: Query) -> RequestOptions:
    return RequestOptions(dry_run=bool(query.get("dryRun")), delete=_parse_delete_options(query))


def _make_write_options_parser(kind: str) -> Callable[[Query], RequestOptions]:
    def parse_write_options(query: Query) -> RequestOptions:
        dry_run = tuple(query.get("dryRun", ()))
        manager = first_query_value(query, "fieldManager")
        validation = first_query_value(query, "fieldValidation")
        errors = collect_errors(_validate_write_options, manager, dry_run, validation)
        force = _parse_bool(query, "force") if kind == "PatchOptions" else None
        _raise_if_invalid(kind, errors)
        return RequestOptions(
            dry_run=bool(dry_run), field_manager=manager, field_validation=validation, force=force
        )

    return parse_write_options


def _parse_delete_options(query: Query) -> DeleteOptions:
    options = DeleteOptions(
        grace_period_seconds=_parse_int(query, "gracePeriodSeconds"),
        orphan_dependents=_parse_bool(query, "orphanDependents"),
        propagation_policy=first_query_value(query, "propagationPolicy")
        if "propagationPolicy" in query
        else None,
        dry_run=tuple(query.get("dryRun", ())),
        ignore_store_read_error_with_cluster_breaking_potential=_parse_bool(
            query, "ignoreStoreReadErrorWithClusterBreakingPotential"
        ),
    )
    deletion.check_delete_options(options)
    return options


def _validate_list(options: RequestOptions, field: Field) -> None:
    at = field.child("resourceVersionMatch")
    if match := options.resource_version_match:
        if not options.resource_version:
            at.forbidden("resourceVersionMatch is forbidden unless resourceVersion is provided")
        if options.continue_:
            at.forbidden(_MATCH_WITH_CONTINUE_MESSAGE)
        at.check_enum(match, (EXACT, NOT_OLDER_THAN, ""), named=False)
        if match == EXACT and options.resource_version == "0":
            at.forbidden('resourceVersionMatch "exact" is forbidden for resourceVersion "0"')
    if options.send_initial_events is not None:
        field.child("sendInitialEvents").forbidden("sendInitialEvents is forbidden for list")


def _validate_watch_options(options: RequestOptions, field: Field) -> None:
    at, match = field.child("resourceVersionMatch"), options.resource_version_match
    if options.send_initial_events is not None and match != NOT_OLDER_THAN:
        at.forbidden(f"sendInitialEvents requires setting resourceVersionMatch to {NOT_OLDER_THAN}")
    if options.send_initial_events is not None and "WatchList" not in field.features:
        why = "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled"
        field.child("sendInitialEvents").forbidden(why)
    if match:
        if options.send_initial_events is None:
            at.forbidden("resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided")
        at.check_enum(match, (NOT_OLDER_THAN,), named=False)
        if options.continue_:
            at.forbidden(_MATCH_WITH_CONTINUE_MESSAGE)


def _validate_write_options(manager: str, dry_run: tuple[str, ...], validation: str, field: Field) -> None:
    # Skip the other checks for an overlong field manager, because their error messages would quote all of it.
    if len(manager.encode()) > MAX_FIELD_MANAGER:
        field.child("fieldManager").too_long(MAX_FIELD_MANAGER)
    else:
        validate_field_manager(manager, field.child("fieldManager"))
    if set(dry_run) - {"All"}:
        field.child("dryRun").add_not_supported_error(dry_run, ("All",))
    field.child("fieldValidation").check_enum(validation, FIELD_VALIDATION, named=False)


_PARSERS: Final[dict[str, Callable[[Query], RequestOptions]]] = {
    "get": _parse_get_options,
    "list": _make_list_options_parser("list"),
    "create": _make_write_options_parser("CreateOptions"),
    "update": _make_write_options_parser("UpdateOptions"),
    "patch": _make_write_options_parser("PatchOptions"),
    "delete": _parse_delete_query,
    "deletecollection": _parse_delete_collection,
}


def _raise_if_invalid(kind: str, errors: list[FieldError]) -> None:
    if errors:
        raise invalid(f"{kind}.meta.k8s.io", "", errors)


def _parse_resource_version(query: Query) -> str | None:
    return first_query_value(query, "resourceVersion") if "resourceVersion" in query else None


def _parse_bool(query: Query, key: str) -> bool | None:
    values = query.get(key)
    return parse_query_bool(values[0]) if values else None


def _parse_int(query: Query, key: str) -> int | None:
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


def _parse_time(query: Query, key: str) -> Time | None:
    text = first_query_value(query, key)
    try:
        return Time(text) if text not in ("", "null") else None
    except TimeError as error:
        raise bad_request(str(error)) from None


def _parse_ports(query: Query, key: str) -> tuple[int, ...]:
    numbers = ",".join(query[key]).split(",")
    for number in numbers:
        fault = "value out of range" if number.isascii() and number.isdecimal() else "invalid syntax"
        if fault == "invalid syntax" or len(number.lstrip("0")) > 5 or int(number) > 65535:
            why = f"strconv.ParseUint: parsing {quote(number)}: {fault}"
            raise bad_request(f"cannot convert to []int32: {why}")
    if len(numbers) > _MAX_PORTS:
        raise bad_request(f"at most {_MAX_PORTS} ports can be forwarded over one WebSocket")
    return tuple(int(number) for number in numbers)


_PARAMETERS: Final[Mapping[str, Callable[[Query, str], Any]]] = frozendict(
    {
        "command": lambda query, key: tuple(query[key]),
        "container": first_query_value,
        "follow": _parse_bool,
        "insecureSkipTLSVerifyBackend": _parse_bool,
        "limitBytes": _parse_int,
        "ports": _parse_ports,
        "previous": _parse_bool,
        "sinceSeconds": _parse_int,
        "sinceTime": _parse_time,
        "stderr": _parse_bool,
        "stdin": _parse_bool,
        "stdout": _parse_bool,
        "stream": first_query_value,
        "tailLines": _parse_int,
        "timestamps": _parse_bool,
        "tty": _parse_bool,
    }
)
"""Maps each query parameter name to its parser, for all options types."""


@memoize(256)
def field_manager_from_user_agent(user_agent: str) -> str:
    """Returns the default field manager for a write: the user agent up to the first slash."""
    name = "".join(character for character in user_agent.partition("/")[0] if character.isprintable())
    return name.encode()[:MAX_FIELD_MANAGER].decode("utf-8", "ignore")
