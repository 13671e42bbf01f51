"""``/livez``, ``/readyz`` and ``/health`` for probes.

``/livez`` fails when the process should be restarted, and ``/readyz`` fails when the process should not
receive requests. These two paths accept ``?verbose`` and ``?exclude=CHECK``, and each check also has its own
subpath.

Follows etcd's ``etcdhttp/health.go``.
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from http import HTTPStatus
from typing import Final

from kube.base.wire.pages import JSON, TEXT, SimpleHttpResponse
from kube.etcd.server.page_router import MakePage, Query
from kube.store.administration import AlarmType
from kube.store.errors import StoreError
from kube.store.local import LocalStore

Check = Callable[[LocalStore], Awaitable[str]]
"""A health check. Returns a description of the problem, or an empty string. Raises StoreError."""

_FIRST_KEY: Final = b"\0"


async def _check_serializable_read(store: LocalStore) -> str:
    await store.range(_FIRST_KEY, limit=1, keys_only=True, serializable=True)
    return ""


async def _check_linearizable_read(store: LocalStore) -> str:
    await store.current_revision()
    return ""


async def _check_data_corruption(store: LocalStore) -> str:
    corrupt = any(alarm.type is AlarmType.CORRUPT for alarm in await store.alarms())
    return "alarm activated: CORRUPT" if corrupt else ""


async def _health_error_if_learner(store: LocalStore) -> str:
    return "not supported for learner" if (await store.status()).is_learner else ""


_CHECKS: Final[Mapping[str, Mapping[str, Check]]] = frozendict(
    {
        "/livez": {"serializable_read": _check_serializable_read},
        "/readyz": {
            "data_corruption": _check_data_corruption,
            "serializable_read": _check_serializable_read,
            "linearizable_read": _check_linearizable_read,
            "non_learner": _health_error_if_learner,
        },
    }
)


def build_health_endpoint_handlers(store: LocalStore) -> dict[str, MakePage]:
    found: dict[str, MakePage] = {"/health": partial(_serve_health, store)}
    for path, checks in _CHECKS.items():
        found[path] = partial(_run_health_checks, store, checks)
        for name, check in checks.items():
            found[f"{path}/{name}"] = partial(_run_health_checks, store, {name: check})
    return found


async def _run_health_checks(
    store: LocalStore, checks: Mapping[str, Check], query: Query
) -> SimpleHttpResponse:
    lines, healthy = [], True
    for name, check in checks.items():
        if name in query.get("exclude", ()):
            continue
        try:
            problem = await check(store)
        except StoreError as error:
            problem = error.message
        healthy = healthy and not problem
        lines.append(f"[-]{name} failed: {problem}\n" if problem else f"[+]{name} ok\n")
    if not healthy:
        return SimpleHttpResponse(HTTPStatus.SERVICE_UNAVAILABLE, TEXT, "".join([*lines, "\n"]).encode())
    shown = lines if "verbose" in query else []
    return SimpleHttpResponse(HTTPStatus.OK, TEXT, "".join([*shown, "ok\n"]).encode())


async def _serve_health(store: LocalStore, query: Query) -> SimpleHttpResponse:
    """Serves ``/health``. The check fails if there is no leader or an alarm is active. ``?serializable=true``
    skips the leader check, and ``?exclude=ALARM`` ignores an alarm.
    """
    alone = query.get("serializable") == ["true"]
    try:
        alarms = [alarm.type.name for alarm in await store.alarms()]
        await (_check_serializable_read if alone else _check_linearizable_read)(store)
    except StoreError as error:
        return _build_health_response(error.message)
    raised = [name for name in alarms if name not in query.get("exclude", ())]
    return _build_health_response(f"ALARM {raised[0]}" if raised else "")


def _build_health_response(reason: str) -> SimpleHttpResponse:
    status = HTTPStatus.SERVICE_UNAVAILABLE if reason else HTTPStatus.OK
    body = {"health": "false" if reason else "true", "reason": reason}
    return SimpleHttpResponse(status, JSON, json.dumps(body, separators=(",", ":")).encode())
