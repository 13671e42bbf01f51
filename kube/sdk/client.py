"""The public client, which works over any transport. It extends ``ObjectClient`` with watches, waits, logs,
exec and port forwarding.
"""

import os
import shlex
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from datetime import timedelta
from subprocess import CompletedProcess
from typing import TYPE_CHECKING, Any, Final, Literal, Self, cast, overload

import msgspec
from msgspec.structs import force_setattr

from kube.api.resources import Resource, ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import Event, EventSource, Namespace, Pod, PodExecOptions, PodLogOptions
from kube.apimachinery import fields
from kube.apimachinery.arguments import check_argument_types, find_misspelled_name
from kube.apimachinery.durations import Span, parse_positive_duration
from kube.apimachinery.errors import ApiError
from kube.apiserver.webhook.in_process import InProcessWebhooks
from kube.base.callbacks import require_non_async_function
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.tasks import finish_despite_cancellation
from kube.base.on_demand import LazyModule
from kube.client import mistakes
from kube.client.custom_kinds import CustomResourceTracker
from kube.client.errors import ClientClosedError
from kube.client.events import (
    EVENT_TYPES,
    EventNameGenerator,
    build_event_template,
    build_object_reference,
    make_event,
)
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ObjectList, Request, RequestOptions, Transport, Verb
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, T
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.kubeconfig import Kubeconfig
from kube.client.typed import Selector, build_request_options
from kube.client.wait import ObjectWaiter, build_deleted_predicate
from kube.client.watch import Watch
from kube.sdk.objects import Object, ObjectClient, Target, treat_bare_name_as_pod
from kube.sdk.pods import streams, targets
from kube.sdk.pods.http_streams import HTTPPodStreams
from kube.sdk.pods.streams import PodStreams
from kube.sdk.resolution import get_user_class
from kube.sdk.watch import ResumingWatch

if TYPE_CHECKING:
    from kube.sdk import waits
    from kube.why import answer, evidence, report, served_config
    from kube.why import text as answer_text
else:
    waits = LazyModule("kube.sdk.waits")
    answer = LazyModule("kube.why.answer")
    answer_text = LazyModule("kube.why.text")
    evidence = LazyModule("kube.why.evidence")
    report = LazyModule("kube.why.report")  # needed only to explain failures
    served_config = LazyModule("kube.why.served_config")

Predicate = Callable[[T], object] | str
"""What ``Client.wait_for`` waits for: a function of the object, or the name of a condition or phase."""

_METHOD_SUGGESTIONS: Final = {
    "drain": "Cluster.drain(node)",
    "emit": "record_event(obj, reason, message)",
    "exists": "get(kind, name, missing_ok=True), which returns None for a missing object",
    "patch_status": 'patch(obj, changes, subresource="status")',
    "replace": "update(obj)",
}
"""Maps method names from other Kubernetes clients to the equivalent call in this client."""


@check_argument_types(**mistakes.ARGUMENT_CONVERSIONS)
class Client(ObjectClient):
    """A Kubernetes API client, in process or over HTTPS. It accepts typed objects, dicts and manifests, and
    supports watches, waits, logs, exec and port forwarding.

    Methods raise LookupError for an unknown kind, and TypeError for an argument of the wrong type. ``watch`` without a
    namespace covers all namespaces, as ``list`` does.
    """

    def __init__(
        self,
        transport: Transport,
        *,
        resources: ResourceTable | Callable[[], ResourceTable] | None = None,
        namespace: str = "default",
        service_account: str = "",
        streams: Callable[[], PodStreams] | None = None,
        clock: Clock | None = None,
        documents: Mapping[str, bytes] | None = None,
        webhooks: InProcessWebhooks | None = None,
    ) -> None:
        """``streams``, ``clock``, ``documents`` and ``webhooks`` are for in-process transports. ``streams`` returns the pod
        streaming backend, ``clock`` is the cluster's clock, and ``documents`` maps paths such as /configz to
        response bodies.
        """
        if not hasattr(transport, "call"):
            raise TypeError("a Client needs a transport: use Cluster.client or Client.from_kubeconfig()")
        require_non_async_function("streams", streams)
        super().__init__(
            transport, resources=resources, namespace=namespace, service_account=service_account, clock=clock
        )
        self._local_streams = streams
        self._documents = documents or {}
        self._webhooks = webhooks
        self._is_closed = False

    if not TYPE_CHECKING:  # hide __getattr__ so that type checkers report misspelled attributes

        def __getattr__(self, name: str) -> Any:
            near = find_misspelled_name(name, [each for each in dir(type(self)) if each[0] != "_"])
            hint = (
                f": use {_METHOD_SUGGESTIONS[name]}"
                if name in _METHOD_SUGGESTIONS
                else near and f": did you mean {near}?"
            )
            raise AttributeError(f"'Client' object has no attribute {name!r}{hint}")

    @classmethod
    def from_kubeconfig(
        cls,
        path: str | os.PathLike[str] | Kubeconfig | None = None,
        *,
        context: str | None = None,
        resources: ResourceTable | None = None,
    ) -> Self:
        """Returns an HTTP client for a kubeconfig object or file. The default is ``$KUBECONFIG`` or the
        kubeconfig in the home directory.

        Raises KubeconfigError if the kubeconfig is missing or invalid.
        """
        config = path if isinstance(path, Kubeconfig) else kubeconfig.load(path)
        connection = config.checked_connection(context)
        return cls(HTTPTransport(connection), resources=resources, namespace=connection.namespace)

    async def _send_collection_request(
        self, verb: Verb, kind: Kind[Any], namespace: str | None, options: RequestOptions
    ) -> ObjectList[Any]:
        resource = await self.discover(kind)
        listed = await super()._send_collection_request(
            verb, get_user_class(kind) or resource, namespace, options
        )
        if not listed.items:
            await self._warn_of_wildcard_namespace(namespace)
        items, has_more_pages, now = listed.items, bool(listed.continue_), self.clock.now()

        def display(**_: object) -> dict[str, str]:
            from kube.sdk.notebook import display_as_table  # noqa: PLC0415  # lazy import: only IPython calls this

            has_namespaces = resource.namespaced and not namespace
            return display_as_table(
                items, resource, now, has_namespaces=has_namespaces, has_more_pages=has_more_pages
            )

        # IPython looks for this method. It is set on the list, because only the client knows the columns of a
        # custom resource and the cluster's time, and as fields they would affect the equality of lists.
        force_setattr(listed, "_repr_mimebundle_", display)
        return listed

    async def _warn_of_wildcard_namespace(self, namespace: str | None) -> None:
        """Other clients have wildcards for all namespaces. Here they are ordinary names."""
        if namespace in ("all", "*"):
            try:
                await self.get(Namespace, namespace)
            except ApiError:
                mistakes.warn_of_wildcard_namespace(namespace)

    async def learn_custom_resources(self) -> None:
        """Loads the CRDs so that ``resource`` and ``Informer`` know their kinds. Ordinary requests discover
        kinds automatically.
        """
        kinds = CustomResourceTracker(self.resources)
        for crd in (await self.list(CustomResourceDefinition)).items:
            kinds.apply_crd_change(None, crd)

    async def aclose(self) -> None:
        """Closes the transport. Open watches stop, and new watches and waits raise ConnectionFailedError."""
        self._is_closed = True
        await finish_despite_cancellation(self.transport.aclose(), name="client")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object = None, error: object = None, trace: object = None) -> None:
        await self.aclose()

    async def version(self) -> dict[str, str]:
        """Returns the server's /version response, which includes ``major``, ``minor`` and ``gitVersion``."""
        from kube.apiserver.endpoints.health import version_document  # noqa: PLC0415  # lazy import: rarely needed

        try:
            page = await self._read_path("/version")
        except KeyError:  # an in-process client may have no /version endpoint to call
            page = version_document()
        return cast("dict[str, str]", msgspec.json.decode(page))

    async def _read_path(self, path: str) -> bytes:
        """Returns the response body for a path. An in-process client raises KeyError for an unknown path."""
        return self._documents[path] if self._http is None else cast("bytes", await self._http.get_raw(path))

    # Watching and waiting

    def watch(
        self,
        kind: Kind[T],
        *,
        namespace: str | None = None,
        label_selector: Selector = "",
        field_selector: Selector = "",
        resource_version: str | None = None,
        timeout_seconds: int | None = None,
        bookmarks: bool = False,
        send_initial_events: bool | None = None,
        buffer: int | None = None,
    ) -> Watch[T]:
        """Watches for events after ``resource_version``. If it is omitted, existing objects are sent first as
        ADDED events. The watch resumes by itself unless it has ``timeout_seconds`` or ``buffer``. See
        :class:`ClientWatch`.
        """
        options = build_request_options(
            label_selector=label_selector,
            field_selector=field_selector,
            resource_version=resource_version,
            timeout_seconds=timeout_seconds,
            allow_watch_bookmarks=bookmarks,
            send_initial_events=send_initial_events,
            resource_version_match="NotOlderThan" if send_initial_events is not None else "",
        )

        async def build_request() -> Request:
            if self._is_closed:
                raise ClientClosedError
            resource = await self.discover(kind)
            await self._warn_of_wildcard_namespace(namespace)
            return Request(
                verb="watch",
                resource=resource,
                namespace=namespace or "",
                options=options,
                service_account=self.service_account,
            )

        transport = self._get_transport_for(kind)
        if buffer is None and timeout_seconds is None:
            return ResumingWatch(transport, build_request, options)
        return Watch(transport, build_request, buffer, resource_version or "")

    @overload
    async def wait_for(
        self,
        kind: Target[T],
        name: Predicate[T] = "",
        predicate: Predicate[T] | None = None,
        *,
        namespace: str | None = None,
        condition: str | None = None,
        timeout: Span | None = 30.0,  # noqa: ASYNC109  # mirrors kubectl wait --timeout
    ) -> T: ...
    @overload
    async def wait_for(
        self,
        kind: Kind[T],
        name: Predicate[T] = "",
        *,
        label_selector: Selector,
        namespace: str | None = None,
        condition: str | None = None,
        timeout: Span | None = 30.0,  # noqa: ASYNC109  # mirrors kubectl wait --timeout
    ) -> tuple[T, ...]: ...
    async def wait_for(
        self,
        kind: Target[T],
        name: Predicate[T] = "",
        predicate: Predicate[T] | None = None,
        *,
        label_selector: Selector | None = None,
        namespace: str | None = None,
        condition: str | None = None,
        timeout: Span | None = 30.0,  # noqa: ASYNC109  # mirrors kubectl wait --timeout
    ) -> T | tuple[T, ...]:
        """Waits until the object exists and satisfies ``predicate``. The predicate is a function (which may
        be ``async``) or the name of a condition or phase: ``wait_for("deployment/web", "Available")`` or
        ``wait_for(pod, "Running")``. By default, waits until the object is ready.

        With ``label_selector`` instead of a name, waits until at least one object matches and all matches
        satisfy the predicate, and returns them all. The wait survives server restarts. After ``timeout``,
        raises a TimeoutError that describes the last observed state and why the object's pods are not
        running.
        """
        __tracebackhide__ = True
        is_many = label_selector is not None
        if name and predicate is None and (is_many or not _is_kind_without_name(kind)):
            name, predicate = "", name
        is_named = bool(name) or not _is_kind_without_name(kind)
        if not isinstance(name, str) or is_named == is_many or (predicate and condition):
            raise TypeError(
                'pass a kind, a name and a condition or function: wait_for("pod", "web", "Ready"), '
                'or wait_for("pods", "Ready", label_selector="app=web")'
            )
        goal = waits.WaitCondition(predicate or condition, get_user_class(kind))
        if is_many:
            resource = await self.discover(cast("Kind[T]", kind))
            wait = ObjectWaiter(
                self,
                resource,
                "",
                self._resolve_namespace(resource, namespace),
                label_selector=label_selector,
            )
        else:
            wait = ObjectWaiter(self, *await self._resolve_target(kind, name, namespace))
        if not await wait.wait_until(goal.is_met, _timeout_to_seconds(timeout)):
            raise await self._build_timeout_error(wait, goal.timeout_hint())
        return tuple(map(goal.convert, wait.objects)) if is_many else cast("T", goal.convert(wait.last))

    async def wait_for_deletion(
        self,
        kind: Target[Any],
        name: str = "",
        *,
        namespace: str | None = None,
        timeout: Span | None = 30.0,  # noqa: ASYNC109  # mirrors kubectl wait --timeout
    ) -> None:
        """Waits until the object is deleted. A new object with the same name does not prolong the wait.

        Raises TimeoutError after ``timeout``.
        """
        __tracebackhide__ = True
        wait = ObjectWaiter(self, *await self._resolve_target(kind, name, namespace))
        if not await wait.wait_until(build_deleted_predicate(_get_uid(kind)), _timeout_to_seconds(timeout)):
            raise await self._build_timeout_error(wait)

    async def _build_timeout_error(self, wait: ObjectWaiter, hint: str = "") -> TimeoutError:
        resource, last = wait.resource, wait.last
        name = wait.name if last is None else last.metadata.name
        if (failure := wait.retries.failure) is not None:
            why = f"The last request failed: {failure}"
        elif name:
            why = await report.describe_last_state(self, self.logs, resource, name, wait.namespace, last=last)
        else:
            where = f" in the namespace {wait.namespace}" if wait.namespace else ""
            why = f"No {resource.kind}{where} matches {wait.selectors['label_selector']}."
        what = f"{resource.group_resource}/{name}".rstrip("/")
        error = TimeoutError(f"timed out waiting for the condition on {what}\n{hint}{why}")
        error.__cause__ = failure
        return error

    async def why(self, kind: Target[Any], name: str = "", *, namespace: str | None = None) -> str:
        """Returns the output of ``kube why`` for a pod or a workload: ``why(pod)`` or ``why("deployment/web")``."""

        def read_log(pod: Pod, container: str, is_previous: bool) -> Coroutine[Any, Any, str]:
            return self.logs(pod, container=container, previous=is_previous, tail_lines=5)

        resource, name, namespace = await self._resolve_target(
            kind if name else treat_bare_name_as_pod(kind), name, namespace
        )
        notes: list[str] = []
        found = await answer.why(
            self,
            f"{resource.plural}/{name}",
            namespace=namespace,
            now=self.clock.now(),
            read_log=read_log,
            configuration=await served_config.fetch_scheduler_config(self._read_path, notes.append),
        )
        return "\n".join((*answer_text.format_answer(found, report.WIDTH), *notes))

    async def events(
        self, kind: Target[Any], name: str = "", *, namespace: str | None = None
    ) -> tuple[Event, ...]:
        """Returns the Events for an object, oldest first: ``events(obj)`` or ``events("pod", "web")``."""
        resource, name, namespace = await self._resolve_target(kind, name, namespace)
        selector = (
            f"involvedObject.kind={resource.kind},{fields.equality_selector('involvedObject.name', name)}"
        )
        found = await self.list(Event, namespace=namespace, field_selector=selector)
        # Filter by UID, to exclude the Events of an earlier object with the same name. Nodes are a special
        # case, because the kubelet puts the node's name in the UID field.
        uid = _get_uid(kind)
        own = (each for each in found if not uid or each.involved_object.uid in ("", uid, name))
        return tuple(sorted(own, key=evidence.event_last_seen_time))

    async def record_event(
        self,
        obj: HasMetadata,
        reason: str,
        message: str,
        *,
        type: Literal["Normal", "Warning"] = "Normal",  # noqa: A002  # named after the Event's field
    ) -> None:
        """Records an Event about an object, which ``kubectl describe`` shows. ``reason`` is an UpperCamelCase word.

        The client that a ``Controller`` passes to its functions writes Events in the background, counts repeats in
        one Event, and logs failures. Any other client creates the Event at once, and raises ApiError.
        """
        if type not in EVENT_TYPES:
            raise ValueError(f'the type of an Event is "Normal" or "Warning", not {type!r}')
        if not getattr(getattr(obj, "metadata", None), "uid", ""):
            raise TypeError("record_event needs the object that the server has returned")
        if self._recorder is not None:
            self._recorder.event(obj, type, reason, message)
            return
        now, template = (
            self.clock.now(),
            build_event_template(EventSource(component=self._field_manager), type, reason, ""),
        )
        name = EventNameGenerator(SeededRandom.system()).next(obj.metadata.name, now)
        await self.create(make_event(template, build_object_reference(obj), message, name=name, now=now))

    # Pods

    def logs(
        self,
        pod: str | Object,
        *,
        container: str = "",
        namespace: str | None = None,
        tail_lines: int | None = None,
        since_seconds: int | None = None,
        previous: bool = False,
        timestamps: bool = False,
        follow: Literal[False] = False,
    ) -> Coroutine[Any, Any, str]:
        """Returns a container's log so far. Use ``follow_logs`` to stream it.

        ``pod`` is a name, a Pod, or anything that selects pods, such as ``"deployment/web"``. As in kubectl,
        ``container`` defaults to the pod's first container.
        """
        # This method is not async, so that ``async for line in logs(follow=True)`` also raises the helpful
        # TypeError below.
        if follow:
            raise TypeError(
                f"logs returns a single string: to follow it, loop over the lines of follow_logs({pod!r})"
            )
        options = PodLogOptions(
            container=container,
            tail_lines=tail_lines,
            since_seconds=since_seconds,
            previous=previous,
            timestamps=timestamps,
        )
        return self._read_log(pod, namespace, options)

    async def _read_log(self, pod: str | Object, namespace: str | None, options: PodLogOptions) -> str:
        request = await self._build_pod_request(pod, namespace, "log", options)
        async with aclosing(self._get_pod_streams().logs(request)) as pieces:
            return b"".join([piece async for piece in pieces]).decode(errors="replace")

    async def follow_logs(
        self,
        pod: str | Object,
        *,
        container: str = "",
        namespace: str | None = None,
        tail_lines: int | None = None,
    ) -> AsyncGenerator[str, None]:
        """Streams the log line by line, without line terminators, until the container exits. The arguments
        are as for ``logs``.
        """
        options = PodLogOptions(container=container, follow=True, tail_lines=tail_lines)
        request = await self._build_pod_request(pod, namespace, "log", options)
        async with aclosing(streams.iter_lines(self._get_pod_streams().logs(request))) as lines:
            async for line in lines:
                yield line

    async def exec(
        self,
        pod: str | Object,
        command: str | Sequence[str],
        *,
        container: str = "",
        namespace: str | None = None,
        stdin: str | bytes = b"",
        check: bool = True,
    ) -> CompletedProcess[str]:
        """Runs a command in a container. A string is split into arguments but is not run by a shell. With
        ``check``, a nonzero exit code raises ``subprocess.CalledProcessError``.
        """
        words = tuple(shlex.split(command) if isinstance(command, str) else command)
        options = PodExecOptions(
            container=container, command=words, stdin=bool(stdin), stdout=True, stderr=True
        )
        request = await self._build_pod_request(pod, namespace, "exec", options)
        return await streams.run_command(self._get_pod_streams(), request, stdin, check=check)

    @asynccontextmanager
    async def port_forward(
        self, pod: str | Object, port: int | str, *, local_port: int = 0, namespace: str | None = None
    ) -> AsyncIterator[int]:
        """Forwards a local port to a pod or Service port, given by number or name. Inside ``async with
        client.port_forward("service/web", 80) as local``, connect to ``127.0.0.1:local``.
        """
        request = await self._build_pod_request(pod, namespace, "portforward", port)
        async with streams.forward_local_port(self._get_pod_streams(), request, local_port) as local:
            yield local

    async def _build_pod_request(
        self, given: str | Object, namespace: str | None, subresource: str, wish: Any
    ) -> Request:
        if not isinstance(given, str | Mapping) and not hasattr(given, "metadata"):
            raise TypeError(
                f'pass a pod, its name or a string like "deployment/web", not {type(given).__name__}'
            )
        resource, name, namespace = await self._resolve_target(treat_bare_name_as_pod(given), "", namespace)
        return await targets.build_pod_request(
            self, await self.get(resource, name, namespace=namespace), subresource, wish
        )

    def _get_pod_streams(self) -> PodStreams:
        if self._local_streams is not None:
            return self._local_streams()
        if self._http is None:
            raise TypeError(
                "this transport does not support pod streams: use Cluster.client or Client.from_kubeconfig"
            )
        return HTTPPodStreams(self._http)


def _timeout_to_seconds(timeout: Span | None) -> float | None:
    return (
        parse_positive_duration(timeout, "the timeout", is_jump=True)
        if isinstance(timeout, str | timedelta)
        else timeout
    )


def _is_kind_without_name(target: Any) -> bool:
    return isinstance(target, type | tuple | Resource) or (isinstance(target, str) and "/" not in target)


def _get_uid(target: Any) -> str:
    """Returns the object's UID, or an empty string if the target is only a kind or a name."""
    if isinstance(target, Mapping):
        return str((target.get("metadata") or {}).get("uid") or "")
    return str(getattr(getattr(target, "metadata", None), "uid", ""))
