"""Reads and writes objects in the forms that programs have: it converts them, and finds their kinds, for ``TypedClient``."""

import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext
from copy import copy
from functools import partial
from typing import TYPE_CHECKING, Any, Literal, Self, TypeAlias, cast, overload

from msgspec.structs import replace

from kube.api.resources import Resource, ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.autoscaling_v1 import Scale
from kube.api.types.core_v1 import Pod, Secret
from kube.apimachinery.errors import ApiError, NotFoundError, bad_request
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta, Preconditions, Status
from kube.base.clock import Clock, SystemClock
from kube.base.on_demand import OnDemand
from kube.client import mistakes, models
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ObjectList, Options, Transport, Verb
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, T
from kube.client.typed import PatchBody, PatchName, PropagationPolicy, TypedClient
from kube.sdk.kinds import KindResolver

if TYPE_CHECKING:
    from kube.client.objects import convert, sources
    from kube.sdk import conditions, manifests, owners
else:
    # Programs that pass only typed objects don't need them, nor the reader of YAML.
    convert = OnDemand("kube.client.objects.convert")
    sources = OnDemand("kube.client.objects.sources")
    conditions = OnDemand("kube.sdk.conditions")
    manifests = OnDemand("kube.sdk.manifests")
    owners = OnDemand("kube.sdk.owners")

Object = HasMetadata | Mapping[str, Any]
"""A typed object, or a dict with Kubernetes' names."""
Source = Object | str | bytes | os.PathLike[str] | Iterable["Source"]
Target: TypeAlias = Kind[T] | T | Mapping[str, Any]
"""An object itself, ``"deployment/web"``, or a kind that the name follows as the next argument."""


class ObjectClient(TypedClient):
    """The requests of ``Client`` that take and return objects."""

    def __init__(
        self,
        transport: Transport,
        *,
        resources: ResourceTable | Callable[[], ResourceTable] | None,
        namespace: str,
        service_account: str,
        clock: Clock | None,
    ) -> None:
        super().__init__(transport, resources=resources, namespace=namespace, service_account=service_account)
        self.clock = SystemClock() if clock is None else clock
        self._http: Any = transport if hasattr(transport, "websocket") else None
        self._kinds = KindResolver(self, cast("HTTPTransport | None", self._http))
        self._field_manager = "kube-actors"

    def _for_controller(self, name: str, transport: Transport) -> Self:
        """A copy that applies as this field manager. ``transport`` wraps this client's own."""
        other = copy(self)
        other.transport, other._field_manager = transport, name  # noqa: SLF001  # of this class
        return other

    # Reading

    @overload
    async def get(
        self,
        kind: Kind[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
    ) -> T: ...
    @overload
    async def get(
        self,
        kind: Kind[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
        missing_ok: bool,
    ) -> T | None: ...
    async def get(
        self,
        kind: Kind[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
        missing_ok: bool = False,
    ) -> T | None:
        """``get(Pod, "web")`` or ``get("pod/web")``. ``resource_version="0"`` lets the server answer from its cache. With
        ``missing_ok``, the result for an object that does not exist is None.
        """
        known: Any = kind
        if not name:
            known, name, namespace = await self._target(kind, name, namespace)
        try:
            found: T = await super().get(known, name, namespace=namespace, resource_version=resource_version)
        except NotFoundError:
            if missing_ok:
                return None
            raise
        return found

    async def get_scale(self, kind: Target[Any], name: str = "", *, namespace: str | None = None) -> Scale:
        """The Scale of a workload, or of a custom resource that has one."""
        resource, name, namespace = await self._scalable(kind, name, namespace)
        return cast("Scale", await self.get_subresource(resource, name, "scale", namespace=namespace))

    # Writing

    async def create(
        self,
        obj: T | Mapping[str, Any],
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
        owner: HasMetadata | None = None,
    ) -> T:
        """The stored object. The server completes a name from ``metadata.generate_name``. For ``owner``, see ``apply``."""
        if owner is not None:
            (item,) = sources.read([obj])
            obj = (await self._owned(item, owner, namespace)).tree
        return await super().create(
            obj,
            namespace=namespace,
            dry_run=dry_run,
            field_manager=field_manager,
            field_validation=field_validation,
        )

    async def apply(
        self,
        source: Source,
        *,
        namespace: str | None = None,
        field_manager: str = "",
        force: bool = False,
        dry_run: bool = False,
        subresource: str = "",
        owner: HasMetadata | None = None,
    ) -> tuple[Any, ...]:
        """Create or change objects by server-side apply, and return them in the order of ``source``: a dict, a typed
        object, YAML or JSON text, the path of a file or folder, or a list of these.

        Namespaces and definitions are applied first. ``namespace`` is for objects that name none, and ``force`` takes fields
        from other managers. Raises ApiError (400) before anything is written if the source is invalid, and the server's
        error at the first object that it refuses.

        The objects get ``owner`` as their controller, and its namespace: they are deleted with it. The default
        ``field_manager`` is ``kube-actors``, or in a ``Controller`` its name.
        """
        patch = partial(
            self.patch,
            type="apply",
            field_manager=field_manager or self._field_manager,
            field_validation="Strict",
            force=force,
            subresource=subresource,
        )
        items = list(sources.read(source))
        if owner is not None:
            items = [await self._owned(item, owner, namespace) for item in items]
        return await manifests.apply(items, self._decode, patch, namespace, dry_run=dry_run)

    async def _owned(self, item: "sources.Item", owner: HasMetadata, namespace: str | None) -> "sources.Item":
        resource = await self._kinds.by_type(*item.type)
        return item._replace(tree=owners.owned(item.tree, resource, owner, namespace))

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
        if models.is_model(patch):
            patch = models.manifest(patch)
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
        missing_ok: bool = False,
    ) -> T | Status:
        """``delete(obj)`` or ``delete(Pod, "web")``. Returns the object if it still exists (graceful deletion,
        finalizers), else the deleted object or a Status. With ``missing_ok``, that may be the Status of NotFound.
        """
        resource, name, namespace = await self._target(kind, name, namespace)
        try:
            return await super().delete(
                resource,
                name,
                namespace=namespace,
                grace_period_seconds=grace_period_seconds,
                propagation_policy=propagation_policy,
                preconditions=preconditions,
                dry_run=dry_run,
            )
        except NotFoundError as error:
            if missing_ok:
                return error.to_status()
            raise

    async def evict(
        self,
        name: str | Object,
        *,
        namespace: str | None = None,
        grace_period_seconds: int | None = None,
        preconditions: Preconditions | None = None,
        dry_run: bool = False,
    ) -> Any:
        """Delete a pod, given itself or by name. Raises ApiError (429) if a PodDisruptionBudget forbids it."""
        from kube.api.types.policy_v1 import Eviction  # noqa: PLC0415  # few programs need the module

        resource, name, namespace = await self._target(pod_by_default(name), "", namespace)
        if resource.type is not Pod:
            raise TypeError(f"only pods can be evicted, not {resource.plural}")
        options = DeleteOptions(grace_period_seconds=grace_period_seconds, preconditions=preconditions)
        eviction = Eviction(metadata=ObjectMeta(name=name, namespace=namespace), delete_options=options)
        return await self.create_subresource(
            Pod, name, "eviction", eviction, namespace=namespace, dry_run=dry_run
        )

    async def set_condition(
        self,
        obj: T,
        type: str,  # noqa: A002  # the condition's field
        status: bool | Literal["True", "False", "Unknown"] | None,
        *,
        reason: str = "",
        message: str = "",
        fields: Mapping[str, Any] | None = None,
    ) -> T:
        """Write a condition for the object's generation, and with it these other ``fields`` of the status, unless nothing
        would change. None is the status Unknown. Raises ConflictError if the object has changed since it was read.
        """
        if not getattr(getattr(obj, "metadata", None), "resource_version", ""):
            raise TypeError("set_condition needs the object that the server has returned")
        value = status if isinstance(status, str) else "Unknown" if status is None else str(bool(status))
        if value not in ("True", "False", "Unknown"):
            raise ValueError(f"the status of a condition is True, False or None, not {status!r}")
        condition: dict[str, Any] = {
            "type": type,
            "status": value,
            "reason": reason or {"True": type, "False": f"Not{type}"}.get(value, value),
            "message": message,
        }
        if obj.metadata.generation:
            condition["observedGeneration"] = obj.metadata.generation
        tree = convert.to_dict(cast("Any", obj))
        patch = conditions.status_patch(tree, condition, fields or {}, self.clock.now())
        return obj if patch is None else await self.patch(obj, patch, type="merge", subresource="status")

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
        resource, name, namespace = await self._scalable(kind, name, namespace)
        patch = {"spec": {"replicas": replicas}}
        await self.patch(resource, name, patch, type="merge", namespace=namespace, subresource="scale")

    async def update_scale(
        self, kind: Kind[Any], name: str, scale: Scale, *, namespace: str | None = None, dry_run: bool = False
    ) -> Scale:
        """Write a changed result of ``get_scale``. Unlike ``scale``, it raises ConflictError if the object has changed."""
        resource, name, namespace = await self._scalable(kind, name, namespace or scale.metadata.namespace)
        written = await self.update_subresource(
            resource, name, "scale", scale, namespace=namespace, dry_run=dry_run
        )
        return cast("Scale", written)

    async def _scalable(self, given: Any, name: str, namespace: str | None) -> tuple[Resource, str, str]:
        resource, name, namespace = await self._target(given, name, namespace)
        if resource.subresource("scale") is None:
            raise bad_request(f"{resource.group_resource} can't be scaled: they have no subresource scale")
        return resource, name, namespace

    # What programs have, as TypedClient needs it

    async def discover(self, kind: Kind[Any]) -> Resource:
        """The row of a kind. Over HTTP, the server is asked about one that the client does not know yet."""
        return await self._kinds.find(self.resource, kind)

    async def _target(self, given: Any, name: str, namespace: str | None) -> tuple[Resource, str, str]:
        """The row, name and namespace of a ``Target``."""
        if models.is_model(given):
            given = models.manifest(given)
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
        if models.is_model(obj):
            obj = models.manifest(obj)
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
        except NotFoundError as error:
            mistakes.note_missing_status(error, self._resource_of(obj), subresource)
            raise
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
        try:
            result = await super()._named(verb, known, name, namespace, options, warnings=warnings, **more)
        except NotFoundError as error:
            mistakes.note_missing_status(error, self.resource(known), more.get("subresource", ""))
            raise
        return result if verb in ("get", "delete") else self._after_write(result, options, warnings)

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


def pod_by_default(target: Any) -> Any:
    return f"pod/{target}" if isinstance(target, str) and "/" not in target else target
