"""Answers AdmissionReviews and ConversionReviews by calling the user's functions."""

import contextvars
import inspect
from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec.inspect import AnyType

from kube.api.types.admission_v1 import AdmissionRequest
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, InvalidError
from kube.apimachinery.json.text import parse_json
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.host_tasks import HostTaskOwner, call_async_host_function, stop_host_tasks
from kube.base.concurrency.tasks import wait_for_task
from kube.base.logging import USER, get_logger
from kube.client.classes import codec
from kube.client.classes.incomplete import decode_incomplete, to_tree_without_defaults
from kube.client.classes.merge import merge_changes
from kube.client.kinds import get_api_version_and_kind, get_user_class
from kube.sdk.client import Client
from kube.sdk.convert import to_dict
from kube.sdk.webhooks.configuration import Route
from kube.sdk.webhooks.webhook import Admission, Conversion

_LOG: Final = get_logger(USER)
_CONVERSION_TIMEOUT_SECONDS: Final = 30

Tree = dict[str, Any]


class Reviewer:
    """Serves the routes of one operator. Each review has a task, so that its function can be stopped."""

    def __init__(self, routes: Mapping[str, Route], client: Client) -> None:
        self.routes = routes
        self._client = client
        self._tasks = HostTaskOwner("webhook", on_error=lambda *_: None)
        # In process, a function must not inherit the context variables of the API server's request.
        self._context = contextvars.copy_context()

    async def __call__(self, path: str, body: bytes) -> tuple[int, bytes]:
        """Returns the HTTP status and the body of the response."""
        route = self.routes.get(path)
        if route is None:
            return 404, f"this operator serves only {', '.join(self.routes)}".encode()
        try:
            review = parse_json(body)
            header = {"apiVersion": review["apiVersion"], "kind": review["kind"]}
            uid = review["request"]["uid"]
        except (LookupError, TypeError, ValueError):
            return 400, b"the body is not an AdmissionReview or a ConversionReview"
        hook = route.hook
        seconds = (
            hook.settings["timeoutSeconds"] if isinstance(hook, Admission) else _CONVERSION_TIMEOUT_SECONDS
        )
        answer = self._answer(path, route, review["request"])
        task = self._context.run(self._tasks.start, answer, name=path[1:])
        try:
            await wait_for_task(task, seconds)
        finally:
            if not task.done() and not self._tasks.closed:
                self._tasks.start(stop_host_tasks([task]), name="stop")
        if not task.done() or task.cancelled():
            return 500, b"the function was cancelled, or did not return in time"
        return 200, serializer.encode({**header, "response": {"uid": uid, **task.result()}})

    async def aclose(self) -> None:
        await self._tasks.aclose()

    async def _answer(self, path: str, route: Route, request: Tree) -> Tree:
        hook = route.hook
        warnings: list[object] = []
        try:
            if isinstance(hook, Conversion):
                return await call_async_host_function(_convert_objects, hook, request)
            response = await call_async_host_function(self._admit, route, hook, request, warnings)
        except Exception as error:  # noqa: BLE001  # any failure rejects this request
            status = _report_failure(path, error)
            if isinstance(hook, Conversion):
                return {"result": status}
            response = {"allowed": False, "status": status}
        return {**response, "warnings": list(map(str, warnings))}

    async def _admit(self, route: Route, hook: Admission, request: Tree, warnings: list[object]) -> Tree:
        stored = request.get("object") or request["oldObject"]
        obj = self._decode(route, stored)
        providers: dict[str, Callable[[], object]] = {
            "old": lambda: self._decode_old(route, request.get("oldObject")),
            "client": lambda: self._client,
            "request": lambda: serializer.decode(AdmissionRequest, serializer.encode(request)),
            "warnings": lambda: warnings,
        }
        arguments = {name: providers[name]() for name in hook.parameters}
        if hook.type == "validate":
            if (result := await _call(hook.function, obj, **arguments)) is not None:
                raise TypeError(f"validate has to return None or raise, but returned {type(result).__name__}")
            return {"allowed": True}
        seen = codec.to_tree(obj)
        result = await _call(hook.function, obj, **arguments)
        if (getattr(result, "api_version", ""), getattr(result, "kind", "")) != (obj.api_version, obj.kind):
            raise TypeError(f"default has to return the {obj.kind}, but returned {type(result).__name__}")
        cls = get_user_class(route.kind)
        merged = merge_changes(stored, seen, to_dict(result), codec.inspect_class(cls) if cls else AnyType())
        if patch := _build_json_patch(stored, merged):
            return {"allowed": True, "patchType": "JSONPatch", "patch": serializer.encode(patch)}
        return {"allowed": True}

    def _decode(self, route: Route, tree: Tree) -> Any:
        if cls := get_user_class(route.kind):
            return codec.decode_tree(cls, tree)
        return self._client.resource(route.gvr).objects.decode(serializer.encode(tree))

    def _decode_old(self, route: Route, tree: Tree | None) -> Any:
        try:
            return None if tree is None else self._decode(route, tree)
        except InvalidError as error:  # a rejection would keep anyone from correcting the object
            _LOG.warning("the stored object does not fit its class, so old is None", error=str(error))
            return None


async def _call(function: Callable[..., Any], obj: Any, **arguments: object) -> Any:
    result = function(obj, **arguments)
    return await result if inspect.isawaitable(result) else result


def _report_failure(path: str, error: Exception) -> Tree:
    """Returns the Status of a rejection. Logs the error if it looks like a bug rather than a verdict."""
    if isinstance(error, InvalidError):
        status: Tree = codec.to_tree(error.to_status())
        return status
    message = str(error)
    if not message or not isinstance(error, ValueError | PermissionError | ApiError):
        _LOG.error("webhook failed", webhook=path[1:], exc_info=error)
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
    classes = {get_api_version_and_kind(each)[0]: each for each in conversion.classes}
    wanted = request["desiredAPIVersion"]
    converted = []
    for tree in request["objects"]:
        if unknown := {tree["apiVersion"], wanted} - classes.keys():
            raise ValueError(f"convert has no functions for {min(unknown)}")
        source = classes[tree["apiVersion"]]
        obj, is_complete = decode_incomplete(source, tree)
        original = obj.metadata
        for target in (conversion.classes[0], classes[wanted]):
            if target is not source:
                obj = await _call(conversion.functions[source, target], obj)
                if not isinstance(obj, target):
                    raise TypeError(
                        f"convert has to return a {target.__name__}, but returned {type(obj).__name__}"
                    )
                source = target
        if obj.metadata.name != original.name:
            raise TypeError("convert has to keep the metadata: pass metadata=obj.metadata")
        # The server does not validate the result, and would store a value of the wrong type.
        result = codec.to_checked_tree(obj) if is_complete else to_tree_without_defaults(obj)
        if "status" not in tree and "status" not in to_tree_without_defaults(obj):
            result.pop("status", None)
        converted.append(result)
        await checkpoint()
    return {"result": {"status": "Success"}, "convertedObjects": converted}
