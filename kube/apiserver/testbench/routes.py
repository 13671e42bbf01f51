"""The test bench's HTTP routes, served under /testbench/ to administrators only."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext
from datetime import datetime
from typing import Any, Final

import msgspec

from kube.apimachinery import errors
from kube.apimachinery.config_files import suggest_name
from kube.apimachinery.errors import ApiError
from kube.apiserver.authorization.interface import (
    Attributes,
    AuthorizationDeniedError,
    Authorizer,
    authorize_or_raise,
)
from kube.apiserver.endpoints.filters import Inner, RequestState
from kube.apiserver.http.deadlines import suspend_write_timeout
from kube.apiserver.http.messages import HandlerResponse, HttpResponse, first_query_value, text_response
from kube.apiserver.interception import ApiRequestInterceptor, Route
from kube.apiserver.request_log import LoggedRequest
from kube.apiserver.testbench.faults import Faults, Rule, remove_all
from kube.apiserver.testbench.settling import wait_until_requests_settle

PREFIX: Final = "/testbench/"


def build_routes(
    interceptor: ApiRequestInterceptor,
    faults: Faults,
    advance: Callable[[str], Awaitable[datetime]],
    snapshot: Callable[[], Awaitable[bytes]],
) -> dict[tuple[str, str], Route]:
    """Returns the routes, keyed by HTTP method and name. ``snapshot`` returns the contents of a snapshot file."""
    log = interceptor.requests
    log_with_components = interceptor.log_components()

    def find_rules(query: dict[str, str]) -> list[Rule]:
        (id_,) = parse_parameters(query, id="")
        found = [rule for rule in faults if id_ in ("", str(rule.id))]
        if id_ and not found:
            raise ApiError(404, errors.NOT_FOUND, f"there is no rule {id_}")
        return found

    async def add_rule(query: dict[str, str], body: bytes) -> object:
        parse_parameters(query)
        try:
            fields = msgspec.json.decode(body, type=dict[str, Any])
        except msgspec.DecodeError as error:
            raise ValueError(f'a rule is a JSON object such as {{"action": "drop"}}: {error}') from None
        rule = faults.add(fields)
        rule.must_hit = False  # the response to its deletion tells the client
        return _rule_to_dict(rule)

    async def list_rules(query: dict[str, str], _: bytes) -> object:
        return [_rule_to_dict(rule) for rule in find_rules(query)]

    async def remove_rules(query: dict[str, str], _: bytes) -> object:
        found = find_rules(query)
        try:
            remove_all(found, Rule.deactivate)
        except RuntimeError as error:
            raise ApiError(409, errors.CONFLICT, str(error)) from None
        return [_removed_rule_to_dict(rule) for rule in found]

    async def list_requests(query: dict[str, str], _: bytes) -> object:
        user, agent, writes, components = parse_parameters(
            query, user="", agent="", writes="false", components="false"
        )
        chosen = log_with_components if _parse_bool("components", components) else log
        select = chosen.writes if _parse_bool("writes", writes) else chosen.select
        return {
            "items": list(map(_escape_surrogates, select(user=user, agent=agent))),
            "dropped": chosen.dropped,
        }

    async def clear_requests(query: dict[str, str], _: bytes) -> object:
        parse_parameters(query)
        log.clear()
        log_with_components.clear()
        return {}

    async def get_role(query: dict[str, str], _: bytes) -> object:
        name, user, agent = parse_parameters(query, name="operator", user="", agent="")
        return log.role(name, user=user, agent=agent)

    async def wait_until_settled(query: dict[str, str], _: bytes) -> object:
        # The time limit is called "within", because the API server already uses the query parameter
        # "timeout".
        quiet, within = parse_parameters(query, quiet="1s", within="30s")
        try:
            await wait_until_requests_settle(interceptor.listeners, quiet, within)
        except TimeoutError as error:
            raise ApiError(504, errors.TIMEOUT, str(error)) from None
        return {}

    async def advance_clock(query: dict[str, str], _: bytes) -> object:
        (by,) = parse_parameters(query, by="")
        if not by:
            raise ValueError("say how far the clock is to jump, as in advance?by=2h")
        try:
            return {"now": await advance(by)}
        except RuntimeError as error:
            raise ApiError(409, errors.CONFLICT, str(error)) from None

    async def take_snapshot(query: dict[str, str], _: bytes) -> object:
        parse_parameters(query)
        return await snapshot()

    return {
        ("POST", "advance"): advance_clock,
        ("POST", "faults"): add_rule,
        ("GET", "faults"): list_rules,
        ("DELETE", "faults"): remove_rules,
        ("GET", "requests"): list_requests,
        ("DELETE", "requests"): clear_requests,
        ("GET", "role"): get_role,
        ("GET", "settled"): wait_until_settled,
        ("GET", "snapshot"): take_snapshot,
    }


def parse_parameters(query: Mapping[str, str], **defaults: str) -> list[str]:
    """Returns the values of the given query parameters. Raises ValueError for an unknown parameter."""
    for name in query.keys() - defaults.keys() - {"timeout"}:
        remedy = suggest_name(name, [*defaults], "parameters") if defaults else "this route has none"
        raise ValueError(f"there is no parameter {name!r}: {remedy}")
    return [query.get(name, default) for name, default in defaults.items()]


def _parse_bool(name: str, text: str) -> bool:
    if text not in ("true", "false"):
        raise ValueError(f"{name} is true or false, not {text!r}")
    return text == "true"


def _escape_surrogates(request: LoggedRequest) -> LoggedRequest:
    """Escapes lone Unicode surrogates in the request's name and namespace. An in-process caller can pass
    them, for example in a string taken from a file name.
    """
    if request.name.isascii() and request.namespace.isascii():
        return request
    name, namespace = (
        each.encode(errors="backslashreplace").decode() for each in (request.name, request.namespace)
    )
    return msgspec.structs.replace(request, name=name, namespace=namespace)


def _rule_to_dict(rule: Rule) -> dict[str, Any]:
    return {"id": rule.id, "hits": rule.hits, **msgspec.to_builtins(rule.spec)}


def _removed_rule_to_dict(rule: Rule) -> dict[str, Any]:
    fields = _rule_to_dict(rule)
    if not rule.hits and not rule.spec.optional:
        fields["warning"] = rule.describe_lack_of_hits()
    return fields


async def serve_testbench_routes(
    routes: Mapping[tuple[str, str], Route], authorizer: Authorizer, inner: Inner, exchange: RequestState
) -> HandlerResponse:
    """An HTTP filter that serves the test bench routes. The user must be allowed all verbs on all resources."""
    request, user = exchange.request, exchange.user
    if not request.path.startswith(PREFIX):
        return await inner(exchange)
    try:
        await authorize_or_raise(authorizer, Attributes(user=user, verb="*", api_group="*", resource="*"))
    except AuthorizationDeniedError:
        raise errors.forbidden(
            "", "", f"the test bench is for administrators, not for {user.username}"
        ) from None
    name = request.path.removeprefix(PREFIX)
    route = routes.get((request.method, name))
    if route is None:
        names = sorted({each for _, each in routes})
        if name in names:
            raise errors.method_not_allowed()
        raise ApiError(
            404, errors.NOT_FOUND, f"there is no such route: {suggest_name(name, names, 'routes')}"
        )
    query, body = {key: first_query_value(request.query, key) for key in request.query}, await request.body()
    # The "advance" route has no request timeout, because simulating several days can take minutes.
    time_limit = suspend_write_timeout() if name == "advance" else nullcontext()
    try:
        with request.cancel_on_disconnect(), time_limit:
            response = await route(query, body)
    except ValueError as error:
        raise errors.bad_request(str(error)) from None
    if isinstance(response, bytes):
        return HttpResponse(200, response, content_type="application/octet-stream")
    return (
        text_response(200, response)
        if isinstance(response, str)
        else HttpResponse(200, msgspec.json.encode(response))
    )
