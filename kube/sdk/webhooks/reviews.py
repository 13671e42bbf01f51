"""Answers AdmissionReviews and ConversionReviews by calling the user's functions."""

import contextvars
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from msgspec.inspect import AnyType

from kube.api.types.admission_v1 import AdmissionRequest
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, InvalidError
from kube.apimachinery.json.text import parse_json
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.host_tasks import HostTaskOwner, call_async_host_function, stop_host_tasks
from kube.base.concurrency.tasks import wait_for_task
from kube.base.logging import USER, Checked, get_logger
from kube.client.classes import codec
from kube.client.classes.merge import merge_changes
from kube.client.classes.unchecked import UncheckedDecoder
from kube.client.http.limiter import IS_IN_WEBHOOK
from kube.client.kinds import get_api_version_and_kind, get_user_class
from kube.health.evidence import LastCall, unregister_part
from kube.health.locations import describe_error, describe_wait
from kube.sdk.client import Client
from kube.sdk.convert import to_dict
from kube.sdk.webhooks.configuration import WebhookRoute, list_versions
from kube.sdk.webhooks.conversion import Tree, call_function, convert
from kube.sdk.webhooks.webhook import Admission, Conversion

_LOG: Final = get_logger(USER)
_CONVERSION_TIMEOUT_SECONDS: Final = 30


class Reviewer:
    """Serves the routes of one operator. Each review has a task, so that its function can be stopped."""

    def __init__(self, routes: Mapping[str, WebhookRoute], client: Client) -> None:
        self.routes = routes
        self._client = client
        self._conversions = {
            cls: each.hook
            for each in routes.values()
            if isinstance(each.hook, Conversion)
            for cls in each.hook.classes
        }
        self._paths = self._list_paths_of_other_versions() | dict(routes)
        self._tasks = HostTaskOwner("webhook", on_error=lambda *_: None)
        # In process, a function must not inherit the context variables of the API server's request.
        self._context = contextvars.copy_context()
        self._last_calls: dict[int, LastCall] = {}
        """By the identity of a route, which can have several paths."""
        for path, route in routes.items():
            kind = "webhook" if isinstance(route.hook, Admission) else "conversion"
            self._last_calls[id(route)] = LastCall(f"{kind} {path[1:]}", getattr(client, "clock", None))

    def _list_paths_of_other_versions(self) -> dict[str, WebhookRoute]:
        """During an upgrade, the configuration of another release may name another version of a kind."""
        paths = {}
        for path, route in self.routes.items():
            _, version, plural = route.gvr
            for other in list_versions(route, self.routes):
                paths[path.replace(f".{plural}.{version}.", f".{plural}.{other}.", 1)] = route
        return paths

    async def __call__(self, path: str, body: bytes) -> tuple[int, bytes]:
        """Returns the HTTP status and the body of the response."""
        route = self._paths.get(path)
        if route is None:
            return 404, f"this operator serves only {', '.join(self.routes)}".encode()
        try:
            review = parse_json(body)
            header = {"apiVersion": review["apiVersion"], "kind": review["kind"]}
            uid = review["request"]["uid"]
        except LookupError, TypeError, ValueError:
            return 400, b"the body is not an AdmissionReview or a ConversionReview"
        hook = route.hook
        seconds = (
            hook.settings["timeoutSeconds"] if isinstance(hook, Admission) else _CONVERSION_TIMEOUT_SECONDS
        )
        answer = self._answer(path, route, review["request"])
        task = self._context.run(self._tasks.start, answer, name=path[1:])
        began = task.get_loop().time()
        try:
            await wait_for_task(task, seconds)
        finally:
            if not task.done() and not self._tasks.closed:
                # The API server's timeout may come just before this one. An impatient client proves nothing.
                if task.get_loop().time() - began >= 0.9 * seconds:
                    self._last_calls[id(route)].record(describe_wait("its last call", task, seconds))
                self._tasks.start(stop_host_tasks([task]), name="stop")
        if not task.done() or task.cancelled():
            return 500, b"the function was cancelled, or did not return in time"
        return 200, serializer.encode({**header, "response": {"uid": uid, **task.result()}})

    async def aclose(self) -> None:
        for each in self._last_calls.values():
            unregister_part(each)
        await self._tasks.aclose()

    async def _answer(self, path: str, route: WebhookRoute, request: Tree) -> Tree:
        IS_IN_WEBHOOK.set(True)
        hook = route.hook
        last_call = self._last_calls[id(route)]
        warnings: list[object] = []
        try:
            if isinstance(hook, Conversion):
                converted = await call_async_host_function(_convert_objects, hook, request)
                last_call.record("")
                return converted
            response = await call_async_host_function(self._admit, route, hook, request, warnings)
            last_call.record("")
        except Exception as error:  # noqa: BLE001  # any failure rejects this request
            is_verdict = isinstance(hook, Admission) and _is_verdict(error)
            last_call.record("" if is_verdict else describe_error(error))
            status = _report_failure(path, error)
            if isinstance(hook, Conversion):
                return {"result": status}
            response = {"allowed": False, "status": status}
        return {**response, "warnings": list(map(str, warnings))}

    async def _admit(
        self, route: WebhookRoute, hook: Admission, request: Tree, warnings: list[object]
    ) -> Tree:
        cls = get_user_class(route.kind)
        sent = request.get("object") or request["oldObject"]
        stored = await self._convert(cls, sent)
        old = request.get("oldObject") and await self._convert(cls, request["oldObject"])
        try:
            obj, unfit_old = self._decode(route, stored), None
        except InvalidError:
            if not (cls and old and (pair := _decode_with_ratcheting(cls, stored, old))):
                raise
            obj, unfit_old = pair
        providers: dict[str, Callable[[], object]] = {
            "old": lambda: unfit_old or self._decode_old(route, old),
            "client": lambda: self._client,
            "request": lambda: serializer.decode(AdmissionRequest, serializer.encode(request)),
            "warnings": lambda: warnings,
        }
        arguments = {name: providers[name]() for name in hook.parameters}
        if hook.type == "validate":
            if (result := await call_function(hook.function, obj, **arguments)) is not None:
                raise TypeError(f"validate has to return None or raise, but returned {type(result).__name__}")
            return {"allowed": True}
        seen = codec.to_tree(obj)
        result = await call_function(hook.function, obj, **arguments)
        if (getattr(result, "api_version", ""), getattr(result, "kind", "")) != (obj.api_version, obj.kind):
            raise TypeError(f"default has to return the {obj.kind}, but returned {type(result).__name__}")
        new = to_dict(result) if unfit_old is None else codec.to_tree(result)
        merged = merge_changes(stored, seen, new, codec.inspect_class(cls) if cls else AnyType())
        before, after = [await self._convert(cls, each, sent["apiVersion"]) for each in (stored, merged)]
        merged = merge_changes(sent, before, after, AnyType())
        if patch := _build_json_patch(sent, merged):
            return {"allowed": True, "patchType": "JSONPatch", "patch": serializer.encode(patch)}
        return {"allowed": True}

    async def _convert(self, cls: type | None, tree: Tree, api_version: str = "") -> Tree:
        """Converts an object of the kind of ``cls``, by default to that version."""
        if cls not in self._conversions:
            return tree
        wanted = api_version or get_api_version_and_kind(cls)[0]
        return tree if tree["apiVersion"] == wanted else await convert(self._conversions[cls], tree, wanted)

    def _decode(self, route: WebhookRoute, tree: Tree) -> Any:
        if cls := get_user_class(route.kind):
            return codec.decode_tree(cls, tree)
        return self._client.resource(route.gvr).objects.decode(serializer.encode(tree))

    def _decode_old(self, route: WebhookRoute, tree: Tree | None) -> Any:
        if tree is None:
            return None
        try:
            return self._decode(route, tree)
        except InvalidError as error:  # a rejection would keep anyone from correcting the object
            cls = get_user_class(route.kind)
            assert cls is not None, "other kinds raise DecodeError"
            decoder = UncheckedDecoder()
            with suppress(TypeError, ValueError):  # from __post_init__
                old = decoder.decode(cls, tree)
                if not any(each.has_wrong_type for each in decoder.misfits):
                    return old
            _LOG.warning("the stored object does not fit its class, so old is None", error=str(error))
            return None


def _decode_with_ratcheting(cls: type, new: Tree, old: Tree) -> tuple[Any, Any] | None:
    """Returns both objects if each value that does not fit the class is unchanged, as the server's validation
    allows. Otherwise an old object could never lose its finalizers.
    """
    after, before = UncheckedDecoder(), UncheckedDecoder()
    pair = after.decode(cls, new), before.decode(cls, old)
    return pair if all(each in before.misfits for each in after.misfits) else None


def _is_verdict(error: Exception) -> bool:
    return isinstance(error, ValueError | PermissionError | ApiError) and bool(str(error))


def _report_failure(path: str, error: Exception) -> Tree:
    """Returns the Status of a rejection. Logs the error if it looks like a bug rather than a verdict."""
    if isinstance(error, InvalidError):
        status: Tree = codec.to_tree(error.to_status())
        return status
    message = str(error)
    if not _is_verdict(error):
        _LOG.error(Checked("webhook failed"), webhook=path[1:], exc_info=error)
        message = f"{type(error).__name__}: {message}".removesuffix(": ")
    return {"status": "Failure", "code": 403, "reason": "Forbidden", "message": message}


def _build_json_patch(old: Tree, new: Tree, path: str = "") -> list[Tree]:
    patch: list[Tree] = []
    for key in old | new:
        pointer = f"{path}/{key.replace('~', '~0').replace('/', '~1')}"
        if key not in new:
            patch.append({"op": "remove", "path": pointer})
        elif isinstance(old.get(key), dict) and isinstance(new[key], dict):
            patch += _build_json_patch(old[key], new[key], pointer)
        elif key not in old or not serializer.is_json_equal(new[key], old[key]):
            patch.append({"op": "add", "path": pointer, "value": new[key]})
    return patch


async def _convert_objects(conversion: Conversion, request: Tree) -> Tree:
    converted = []
    for tree in request["objects"]:
        converted.append(await convert(conversion, tree, request["desiredAPIVersion"]))
        await checkpoint()
    return {"result": {"status": "Success"}, "convertedObjects": converted}
