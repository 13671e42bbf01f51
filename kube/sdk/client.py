"""The client for programs, over any transport. It takes what they have, and converts it for ``TypedClient``."""

import os
import shlex
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager, nullcontext
from functools import partial
from subprocess import CompletedProcess
from typing import TYPE_CHECKING, Any, Literal, Self, TypeAlias, cast

from msgspec.structs import replace

from kube.api.resources import Resource, ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import Event, PodExecOptions, PodLogOptions, Secret
from kube.apimachinery import fields
from kube.apimachinery.arguments import checked
from kube.apimachinery.errors import ApiError, bad_request
from kube.apimachinery.meta.v1 import Preconditions, Status
from kube.base.callbacks import require_sync
from kube.base.on_demand import OnDemand
from kube.client import mistakes
from kube.client.custom_kinds import CustomKinds
from kube.client.http.pod_streams import HTTPPodStreams
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ObjectList, Options, Request, Transport, Verb
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, T
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.kubeconfig import Kubeconfig
from kube.client.pods import streams, targets
from kube.client.pods.streams import PodStreams
from kube.client.typed import PatchBody, PatchName, PropagationPolicy, TypedClient, options_of
from kube.client.wait import Wait, has_condition, is_deleted
from kube.client.watch import DEFAULT_BUFFER, Watch
from kube.sdk.kinds import KindResolver

if TYPE_CHECKING:
    from kube.client.objects import convert, sources
    from kube.sdk import manifests
    from kube.why import evidence, report
else:
    # Programs that pass only typed objects don't need them, nor the reader of YAML.
    convert = OnDemand("kube.client.objects.convert")
    sources = OnDemand("kube.client.objects.sources")
    manifests = OnDemand("kube.sdk.manifests")
    evidence = OnDemand("kube.why.evidence")
    report = OnDemand("kube.why.report")  # only failures need it

Object = HasMetadata | Mapping[str, Any]
"""A typed object, or a dict with Kubernetes' names."""
Source = Object | str | bytes | os.PathLike[str] | Iterable["Source"]
Target: TypeAlias = Kind[T] | T | Mapping[str, Any]
"""An object itself, ``"deployment/web"``, or a kind that the name follows as the next argument."""
Predicate = Callable[[T], object] | str


@checked(**mistakes.TOLERATED)
class Client(TypedClient):
    """A client of the Kubernetes API, in process or over HTTPS. It takes typed objects, dicts and manifests, watches,
    waits, and reaches into pods.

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
    ) -> None:
        """``streams`` returns the way to the pods for a transport in process."""
        if not hasattr(transport, "call"):
            raise TypeError("a Client needs a transport: use Cluster.client or Client.from_kubeconfig()")
        require_sync("streams", streams)
        super().__init__(transport, resources=resources, namespace=namespace, service_account=service_account)
        self._http: Any = transport if hasattr(transport, "websocket") else None
        self._local_streams = streams
        self._kinds = KindResolver(self, cast("HTTPTransport | None", self._http))

    @classmethod
    def from_kubeconfig(
        cls,
        path: str | os.PathLike[str] | Kubeconfig | None = None,
        *,
        context: str | None = None,
        resources: ResourceTable | None = None,
    ) -> Self:
        """A client over HTTP for a kubeconfig or its file, by default those of ``$KUBECONFIG`` or the home
        directory.

        Raises KubeconfigError.
        """
        config = path if isinstance(path, Kubeconfig) else kubeconfig.load(path)
        connection = config.checked_connection(context)
        return cls(HTTPTransport(connection), resources=resources, namespace=connection.namespace)

    async def learn_custom_resources(self) -> None:
        """Read the definitions of custom resources, for ``resource`` and ``Informer``. Requests discover kinds themselves."""
        kinds = CustomKinds(self.resources)
        for definition in (await self.list(CustomResourceDefinition)).items:
            kinds.change(None, definition)

    async def aclose(self) -> None:
        """Close the transport: every watch ends, and new watches and waits raise ConnectionFailedError."""
        await self.transport.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def get(
        self,
        kind: Kind[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
    ) -> T:
        """``get(Pod, "web")`` or ``get("pod/web")``. ``resource_version="0"`` lets the server answer from its cache."""
        known: Any = kind
        if not name:
            known, name, namespace = await self._target(kind, name, namespace)
        found: T = await super().get(known, name, namespace=namespace, resource_version=resource_version)
        return found

    # Writing

    async def apply(
        self,
        source: Source,
        *,
        namespace: str | None = None,
        field_manager: str = "kube-actors",
        force: bool = False,
        dry_run: bool = False,
    ) -> tuple[Any, ...]:
        """Create or change objects by server-side apply, and return them in the order of ``source``: a dict, a typed
        object, YAML or JSON text, the path of a file or folder, or a list of these.

        Namespaces and definitions are applied first. ``namespace`` is for objects that name none, and ``force`` takes fields
        from other managers. Raises ApiError (400) before anything is written if the source is invalid, and the server's
        error at the first object that it refuses.
        """
        patch = partial(
            self.patch, type="apply", field_manager=field_manager, field_validation="Strict", force=force
        )
        return await manifests.apply(sources.read(source), self._decode, patch, namespace, dry_run=dry_run)

    async def create_from_manifest(
        self,
        text: Source,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        source: str = "the manifest",
    ) -> tuple[Any, ...]:
        """Like ``apply``, but it creates the objects, in their order. A string is always a text, which error messages call
        ``source``.
        """

        async def write(item: "sources.Item", obj: Any, dry_run: bool) -> Any:
            return await self.create(
                item.tree, namespace=obj.metadata.namespace or namespace, dry_run=dry_run
            )

        items = list(
            sources.read(f"{text}\n" if isinstance(text, str) and "\n" not in text else text, source)
        )
        return tuple(await manifests.write_all(items, self._decode, write, dry_run=dry_run))

    async def patch(
        self,
        kind: Target[T],
        name: str | PatchBody,
        patch: PatchBody | None = None,
        *,
        type: PatchName | None = None,  # noqa: A002  # kubectl patch --type
        namespace: str | None = None,
        subresource: str = "",
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
        force: bool = False,
    ) -> T:
        """``patch("pod", "web", changes)`` or ``patch(obj, changes)``. Without a type, a list is a JSON patch, and a dict
        is a strategic merge patch, or for a custom resource a merge patch. The type ``apply`` needs a ``field_manager``.

        An unknown field is left out with a warning, or refused with ``field_validation="Strict"``.
        """
        if patch is None:
            name, patch = "", name
        if not isinstance(name, str) or (isinstance(patch, str) and not name):
            raise TypeError('pass a kind, a name and a patch: patch("pod", "web", {"metadata": ...})')
        resource, name, namespace = await self._target(kind, name, namespace)
        with mistakes.noting_wrong_types(patch, resource, subresource):
            return await super().patch(
                resource,
                name,
                patch,
                type=type,
                namespace=namespace,
                subresource=subresource,
                dry_run=dry_run,
                field_manager=field_manager,
                field_validation=field_validation,
                force=force,
            )

    async def delete(
        self,
        kind: Target[T],
        name: str = "",
        *,
        namespace: str | None = None,
        grace_period_seconds: int | None = None,
        propagation_policy: PropagationPolicy | None = None,
        preconditions: Preconditions | None = None,
        dry_run: bool = False,
    ) -> T | Status:
        """``delete(obj)`` or ``delete(Pod, "web")``. Returns the object if it still exists (graceful deletion,
        finalizers), else the deleted object or a Status.
        """
        resource, name, namespace = await self._target(kind, name, namespace)
        return await super().delete(
            resource,
            name,
            namespace=namespace,
            grace_period_seconds=grace_period_seconds,
            propagation_policy=propagation_policy,
            preconditions=preconditions,
            dry_run=dry_run,
        )

    async def scale(
        self,
        kind: Target[Any],
        name: str | int = "",
        replicas: int | None = None,
        *,
        namespace: str | None = None,
    ) -> None:
        """``scale("deployment", "web", 3)`` or ``scale(obj, 3)``. It does not wait for the pods."""
        if isinstance(name, int):
            replicas = name
            name = ""
        if replicas is None:
            raise TypeError(
                'pass the replicas as a number, as in scale("deployment", "web", 3) or scale(obj, 3)'
            )
        resource, name, namespace = await self._target(kind, name, namespace)
        if resource.subresource("scale") is None:
            raise bad_request(f"{resource.group_resource} can't be scaled: they have no subresource scale")
        patch = {"spec": {"replicas": replicas}}
        await self.patch(resource, name, patch, type="merge", namespace=namespace, subresource="scale")

    # Watching and waiting

    def watch(
        self,
        kind: Kind[T],
        *,
        namespace: str | None = None,
        label_selector: str = "",
        field_selector: str = "",
        resource_version: str | None = None,
        timeout_seconds: int | None = None,
        bookmarks: bool = False,
        send_initial_events: bool | None = None,
        buffer: int = DEFAULT_BUFFER,
    ) -> Watch[T]:
        """The events after ``resource_version``. Without it, existing objects come first as ADDED. See
        :class:`Watch`.
        """
        options = options_of(
            label_selector=label_selector,
            field_selector=field_selector,
            resource_version=resource_version,
            timeout_seconds=timeout_seconds,
            allow_watch_bookmarks=bookmarks,
            send_initial_events=send_initial_events,
            resource_version_match="NotOlderThan" if send_initial_events is not None else "",
        )

        async def request() -> Request:
            resource = await self.discover(kind)
            return Request(verb="watch", resource=resource, namespace=namespace or "", options=options)

        return Watch(self.transport, request, buffer, resource_version or "")

    async def wait_for(
        self,
        kind: Target[T],
        name: Predicate[T],
        predicate: Predicate[T] | None = None,
        *,
        namespace: str | None = None,
        timeout: float | None = 30.0,  # noqa: ASYNC109  # kubectl wait's own option
    ) -> T:
        """Wait until the object exists and ``predicate`` holds, which may be ``async``, or until it has the condition or
        phase with that name: ``wait_for("deployment", "web", "Available")`` or ``wait_for(pod, "Running")``.

        The wait outlasts restarts of the server. After ``timeout`` seconds, a TimeoutError says what it saw last, and why
        the object's pods do not run.
        """
        __tracebackhide__ = True
        if predicate is None:
            name, predicate = "", name
        if not isinstance(name, str) or (not name and _lacks_name(kind)):
            raise TypeError(
                'pass a kind, a name and a condition or function: wait_for("pod", "web", "Ready")'
            )
        holds = has_condition(predicate) if isinstance(predicate, str) else predicate
        target = await self._target(kind, name, namespace)
        found: T = await self._wait(*target, timeout, lambda obj: obj is not None and holds(obj))
        return found

    async def wait_for_deletion(
        self,
        kind: Target[Any],
        name: str = "",
        *,
        namespace: str | None = None,
        timeout: float | None = 30.0,  # noqa: ASYNC109  # as above
    ) -> None:
        """Wait until the object is gone, even if a new one has taken its name.

        Raises TimeoutError after ``timeout`` seconds.
        """
        __tracebackhide__ = True
        await self._wait(*await self._target(kind, name, namespace), timeout, is_deleted(_uid_of(kind)))

    async def _wait(
        self,
        resource: Resource,
        name: str,
        namespace: str,
        seconds: float | None,
        done: Callable[[Any], object],
    ) -> Any:
        __tracebackhide__ = True
        wait = Wait(self, resource, name, namespace)
        if await wait.until(done, seconds):
            return wait.last
        if (failure := wait.retries.failure) is not None:
            why = f"The last request failed: {failure}"
        else:
            why = await report.last_state(self, self.logs, resource, name, namespace, last=wait.last)
        raise TimeoutError(
            f"timed out waiting for the condition on {resource.group_resource}/{name}\n{why}"
        ) from failure

    async def events(
        self, kind: Target[Any], name: str = "", *, namespace: str | None = None
    ) -> tuple[Event, ...]:
        """The Events about an object, the oldest first: ``events(obj)`` or ``events("pod", "web")``."""
        resource, name, namespace = await self._target(kind, name, namespace)
        selector = f"involvedObject.kind={resource.kind},{fields.equals('involvedObject.name', name)}"
        found = await self.list(Event, namespace=namespace, field_selector=selector)
        # An earlier object may have had the name. Kubelets give the name of a node in place of its uid.
        uid = _uid_of(kind)
        own = (each for each in found if not uid or each.involved_object.uid in ("", uid, name))
        return tuple(sorted(own, key=evidence.last_seen))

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
        """The log so far; ``follow_logs`` waits for more. ``pod`` is a name, a Pod, or anything that selects pods, such as
        ``"deployment/web"``. The default container is the first, as for kubectl.
        """
        if follow:  # this method is no coroutine, so that ``async for`` gets the message too
            raise TypeError(
                f"logs returns one text: to follow it, loop over the lines of follow_logs({pod!r})"
            )
        options = PodLogOptions(
            container=container,
            tail_lines=tail_lines,
            since_seconds=since_seconds,
            previous=previous,
            timestamps=timestamps,
        )
        return self._log_text(pod, namespace, options)

    async def _log_text(self, pod: str | Object, namespace: str | None, options: PodLogOptions) -> str:
        request = await self._to_pod(pod, namespace, "log", options)
        async with aclosing(self._streams().logs(request)) as pieces:
            return b"".join([piece async for piece in pieces]).decode(errors="replace")

    async def follow_logs(
        self,
        pod: str | Object,
        *,
        container: str = "",
        namespace: str | None = None,
        tail_lines: int | None = None,
    ) -> AsyncGenerator[str, None]:
        """Like ``logs``, but line by line, without line breaks, until the container ends."""
        options = PodLogOptions(container=container, follow=True, tail_lines=tail_lines)
        request = await self._to_pod(pod, namespace, "log", options)
        async with aclosing(streams.lines(self._streams().logs(request))) as lines:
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
        """Run a command in a container. A string is split into words, but no shell runs it. With ``check``, an exit code
        other than 0 raises ``subprocess.CalledProcessError``.
        """
        words = tuple(shlex.split(command) if isinstance(command, str) else command)
        options = PodExecOptions(
            container=container, command=words, stdin=bool(stdin), stdout=True, stderr=True
        )
        request = await self._to_pod(pod, namespace, "exec", options)
        return await streams.run(self._streams(), request, stdin, check=check)

    @asynccontextmanager
    async def port_forward(
        self, pod: str | Object, port: int | str, *, local_port: int = 0, namespace: str | None = None
    ) -> AsyncIterator[int]:
        """``async with client.port_forward("service/web", 80) as local``: during the block, ``127.0.0.1:local`` leads to a
        port of the pod or Service, which is given by its number or name.
        """
        request = await self._to_pod(pod, namespace, "portforward", port)
        async with streams.listening(self._streams(), request, local_port) as local:
            yield local

    async def _to_pod(
        self, given: str | Object, namespace: str | None, subresource: str, wish: Any
    ) -> Request:
        if not isinstance(given, str | Mapping) and not hasattr(given, "metadata"):
            raise TypeError(
                f'pass a pod, its name or a text like "deployment/web", not {type(given).__name__}'
            )
        target = f"pod/{given}" if isinstance(given, str) and "/" not in given else given
        resource, name, namespace = await self._target(target, "", namespace)
        return await targets.request(
            self, await self.get(resource, name, namespace=namespace), subresource, wish
        )

    def _streams(self) -> PodStreams:
        if self._local_streams is not None:
            return self._local_streams()
        if self._http is None:
            raise TypeError(
                "this transport does not reach pods: use Cluster.client or Client.from_kubeconfig"
            )
        return HTTPPodStreams(self._http)

    # What programs have, as TypedClient needs it

    async def discover(self, kind: Kind[Any]) -> Resource:
        """The row of a kind. Over HTTP, the server is asked about one that the client does not know yet."""
        return await self._kinds.find(self.resource, kind)

    async def _target(self, given: Any, name: str, namespace: str | None) -> tuple[Resource, str, str]:
        """The row, name and namespace of a ``Target``."""
        if isinstance(given, Mapping):
            resource, metadata = (
                await self._kinds.by_type(*convert.type_of(given)),
                given.get("metadata") or {},
            )
            name, namespace = metadata.get("name", ""), namespace or metadata.get("namespace")
        elif isinstance(given, str) and not name:
            kind, _, name = given.partition("/")
            resource = await self.discover(kind)
        elif isinstance(given, type) or not hasattr(given, "metadata"):
            resource = await self.discover(given)
        else:
            resource = await self._kinds.by_type(given.api_version, given.kind)
            name, namespace = given.metadata.name, namespace or given.metadata.namespace
        if not name:
            raise ValueError("resource name may not be empty")
        return resource, name, self._namespace(resource, namespace)

    async def _decode(self, item: "sources.Item", *, lenient: bool = False) -> tuple[Any, ApiError | None]:
        """The typed object. Over HTTP, unknown fields are for the server to refuse, since it may be newer."""
        try:
            await self._kinds.by_type(*item.type)
        except LookupError as unknown_kind:
            try:
                item.decode(self.resources)
            except ApiError as error:  # it has the item's line
                for problem in str(unknown_kind).split("; ")[1:]:
                    error.add_note(problem)
                raise
        if self._http is None and not lenient:
            return item.decode(self.resources), None
        return item.decode_leniently(self.resources)

    async def _write(
        self, verb: Verb, obj: Any, namespace: str | None, options: Options, subresource: str = "", **_: Any
    ) -> Any:
        warnings: list[str] = []
        body, unknown = None, None
        if type(obj) is Secret:
            mistakes.warn_of_base64(obj)
        elif isinstance(obj, Mapping):
            tree, lenient = obj, options.field_validation in ("Ignore", "Warn")
            obj, unknown = await self._decode(sources.Item(tree), lenient=lenient)
            if unknown is not None and self._http is not None:
                body, options = tree, replace(options, field_validation=options.field_validation or "Strict")
            elif unknown is not None and options.field_validation == "Warn":
                warnings += unknown.message.split("; ")
        elif type(obj) not in self._rows:
            await self._learn_kind_of(obj)
        try:
            with nullcontext() if unknown is None else manifests.blaming(unknown):
                written = await super()._write(
                    verb, obj, namespace, options, subresource, warnings=warnings, body=body
                )
        except (ApiError, AttributeError, TypeError) as error:
            if getattr(error, "code", 400) == 400 and (better := mistakes.refusal(obj, type(obj))):
                raise better from None
            raise
        return self._after_write(written, options, warnings)

    async def _learn_kind_of(self, obj: Any) -> None:
        if isinstance(obj, type) or not hasattr(obj, "api_version"):
            raise TypeError(
                f"pass a dict or an object, not {type(obj).__name__}: apply takes texts, paths and lists"
            )
        await self._kinds.by_type(obj.api_version, obj.kind)

    async def _named(
        self, verb: Verb, kind: Kind[Any], name: str, namespace: str | None, options: Options, **more: Any
    ) -> Any:
        known = kind if isinstance(kind, type | Resource) else await self.discover(kind)
        warnings: list[str] = []
        answer = await super()._named(verb, known, name, namespace, options, warnings=warnings, **more)
        return answer if verb in ("get", "delete") else self._after_write(answer, options, warnings)

    def _after_write(self, written: Any, options: Options, warnings: list[str]) -> Any:
        if warnings:
            mistakes.warn_of_dropped_fields(warnings, written)
        if type(written) is CustomResourceDefinition and not options.dry_run:
            self._kinds.expect(written)
        return written

    async def _collection(
        self, verb: Verb, kind: Kind[Any], namespace: str | None, options: Options
    ) -> ObjectList[Any]:
        return await super()._collection(verb, await self.discover(kind), namespace, options)


def _lacks_name(target: Any) -> bool:
    return isinstance(target, type | tuple | Resource) or (isinstance(target, str) and "/" not in target)


def _uid_of(target: Any) -> str:
    """Empty if the target is a kind or a name."""
    if isinstance(target, Mapping):
        return str((target.get("metadata") or {}).get("uid") or "")
    return str(getattr(getattr(target, "metadata", None), "uid", ""))
