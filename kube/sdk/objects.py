"""The methods of the public client that read and write objects."""

import os
from collections.abc import Awaitable, Callable, Iterable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, Any, Literal, Self, TypeAlias, overload

from msgspec import Struct

from kube.api.resources import Resource, ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.autoscaling_v1 import Scale
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import NotFoundError, bad_request
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta, Preconditions, Status
from kube.base.clock import Clock, SystemClock
from kube.base.on_demand import LazyModule
from kube.client import mistakes, models
from kube.client.events import EventRecorder
from kube.client.interface import Transport
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, T
from kube.client.typed import PatchBody, PatchName, PropagationPolicy
from kube.sdk.resolution import ResolvingClient, get_user_class

if TYPE_CHECKING:
    from kube.client.classes import codec
    from kube.client.classes.model import CustomResource
    from kube.sdk import manifests, owners, sources
    from kube.sdk.status import changes as status_changes
    from kube.sdk.status import writer as status_writer
    from kube.sdk.status.history import CallHistory
else:
    # Import lazily: programs that only pass typed objects need neither these modules nor the YAML parser.
    codec = LazyModule("kube.client.classes.codec")
    sources = LazyModule("kube.sdk.sources")
    status_changes = LazyModule("kube.sdk.status.changes")
    status_writer = LazyModule("kube.sdk.status.writer")
    manifests = LazyModule("kube.sdk.manifests")
    owners = LazyModule("kube.sdk.owners")

Object = HasMetadata | Mapping[str, Any]
"""A typed object, or a dict with Kubernetes JSON field names."""
Source = Object | type["CustomResource"] | str | bytes | os.PathLike[str] | Iterable["Source"]
"""The objects to apply: a typed object, a dict, a ``CustomResource`` class (for its CRD), YAML or JSON, a file or directory path, or a list of these."""
Target: TypeAlias = Kind[T] | T | Mapping[str, Any]
"""An object, a string such as ``"deployment/web"``, or a kind (the name is then the next argument)."""


class ObjectClient(ResolvingClient):
    """The ``Client`` methods that read and write objects."""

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
        """The clock that the client uses for timestamps."""
        self._field_manager = "kube-actors"
        self._recorder: EventRecorder | None = None
        self._history: CallHistory | None = None
        self._cache: Transport | None = None
        self._uncached: ObjectClient | None = None

    def _copy(self, **attributes: Any) -> Self:
        # copy.copy is slow here, because it looks up missing attributes, for which Client suggests names.
        other = object.__new__(type(self))
        other.__dict__.update(self.__dict__, **attributes)
        return other

    def _copy_for_controller(self, name: str, transport: Transport, recorder: EventRecorder) -> Self:
        """Returns a copy of this client that uses ``name`` as its field manager. ``transport`` must wrap this
        client's transport.
        """
        return self._copy(transport=transport, _field_manager=name, _recorder=recorder)

    def _copy_for_call(self, history: "CallHistory", cache: Transport) -> Self:
        """Returns the client for one call of a controller's function."""
        return self._copy(transport=history, _history=history, _cache=cache, _uncached=None)

    @property
    def cached(self) -> Self:
        """A client whose ``get`` and ``list`` read the controller's informers. They may lag behind other
        writers, but never behind the controller's own writes. They raise LookupError for a kind that the
        controller does not watch. Outside of a controller, this is the client itself.
        """
        if self._history is None or self._cache is None:
            return self
        return self._copy(transport=self._history.wrap(self._cache), _cache=None, _uncached=self)

    def now(self) -> datetime:
        """Returns the time in UTC. The client of an embedded cluster follows its virtual time and its jumps."""
        return datetime.fromtimestamp(self.clock.now(), UTC)

    # Reading

    @overload
    async def get(
        self,
        kind: Target[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
    ) -> T: ...
    @overload
    async def get(
        self,
        kind: Target[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
        missing_ok: bool,
    ) -> T | None: ...
    async def get(
        self,
        kind: Target[T],
        name: str = "",
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
        missing_ok: bool = False,
    ) -> T | None:
        """Returns an object: ``get(Pod, "web")`` or ``get("pod/web")``. ``resource_version="0"`` lets the
        server respond from its cache. With ``missing_ok``, returns None if the object does not exist.
        """
        known: Any = kind
        if not name:
            resource, name, namespace = await self._resolve_target(kind, name, namespace)
            known = get_user_class(kind) or resource
        try:
            found: T = await super().get(known, name, namespace=namespace, resource_version=resource_version)
        except NotFoundError:
            if missing_ok:
                return None
            raise
        return found

    async def get_scale(self, kind: Target[Any], name: str = "", *, namespace: str | None = None) -> Scale:
        """Returns the scale subresource of a workload or custom resource."""
        resource, name, namespace = await self._resolve_scalable_target(kind, name, namespace)
        return await self.get_subresource(resource, name, "scale", namespace=namespace)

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
        """Creates an object and returns it as stored. If ``metadata.generate_name`` is set, the server
        generates the name. For ``owner``, see ``apply``.
        """
        if owner is not None:
            (item,) = sources.read_objects([obj])
            tree = (await self._add_owner_reference(item, owner, namespace)).tree
            obj = tree if item.cls is None else codec.decode_tree(item.cls, tree)
        return await super().create(
            obj,
            namespace=namespace,
            dry_run=dry_run,
            field_manager=field_manager,
            field_validation=field_validation,
        )

    @overload
    async def apply(
        self,
        source: "type[CustomResource]",
        *,
        namespace: str | None = None,
        field_manager: str = "",
        force: bool = False,
        dry_run: bool = False,
        subresource: str = "",
        owner: HasMetadata | None = None,
    ) -> tuple[CustomResourceDefinition]: ...
    @overload
    async def apply(
        self,
        source: T,
        *,
        namespace: str | None = None,
        field_manager: str = "",
        force: bool = False,
        dry_run: bool = False,
        subresource: str = "",
        owner: HasMetadata | None = None,
    ) -> tuple[T]: ...
    @overload
    async def apply(
        self,
        source: Iterable[T],
        *,
        namespace: str | None = None,
        field_manager: str = "",
        force: bool = False,
        dry_run: bool = False,
        subresource: str = "",
        owner: HasMetadata | None = None,
    ) -> tuple[T, ...]: ...
    @overload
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
    ) -> tuple[Any, ...]: ...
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
        """Creates or updates objects with server-side apply and returns them in the order of ``source``. The
        source is a dict, a typed object, a ``CustomResource`` class (for its CRD), a YAML or JSON string, a file
        or directory path, or a list of these.

        Namespaces and CRDs are applied first. ``namespace`` is the default for objects without one, and
        ``force`` takes ownership of fields from other managers. If the source is invalid, raises ApiError
        (400) before anything is written. If the server rejects an object, stops there and raises the server's
        error.

        ``owner`` becomes the controller of the objects, so they default to its namespace and are deleted with
        it. ``field_manager`` defaults to ``kube-actors``, or to the controller's name inside a
        ``Controller``.
        """
        patch = partial(
            ObjectClient.patch,  # the arguments have been checked already
            self,
            type="apply",
            field_manager=field_manager or self._field_manager,
            field_validation="Strict",
            force=force,
            subresource=subresource,
        )
        items = list(sources.read_objects(source))
        if owner is not None:
            items = [await self._add_owner_reference(item, owner, namespace) for item in items]
        return await manifests.apply(items, self._decode_manifest_item, patch, namespace, dry_run=dry_run)

    async def _add_owner_reference(
        self, item: "sources.ManifestItem", owner: HasMetadata, namespace: str | None
    ) -> "sources.ManifestItem":
        resource = await self._kinds.resolve_gvk(*item.type)
        return item._replace(tree=owners.with_controller_reference(item.tree, resource, owner, namespace))

    @overload
    async def create_from_manifest(
        self, text: T, *, namespace: str | None = None, dry_run: bool = False, source: str = "the manifest"
    ) -> tuple[T]: ...
    @overload
    async def create_from_manifest(
        self,
        text: Iterable[T],
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        source: str = "the manifest",
    ) -> tuple[T, ...]: ...
    @overload
    async def create_from_manifest(
        self,
        text: Source,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        source: str = "the manifest",
    ) -> tuple[Any, ...]: ...
    async def create_from_manifest(
        self,
        text: Source,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        source: str = "the manifest",
    ) -> tuple[Any, ...]:
        """Like ``apply``, but sends a create request for each object of the manifest, in order. A string is
        always treated as manifest content, never as a path. ``source`` names the manifest in error messages.
        """

        async def write(item: "sources.ManifestItem", obj: Any, dry_run: bool) -> Any:
            return await self.create(
                item.tree, namespace=obj.metadata.namespace or namespace, dry_run=dry_run
            )

        items = list(
            sources.read_objects(f"{text}\n" if isinstance(text, str) and "\n" not in text else text, source)
        )
        return tuple(
            await manifests.validate_and_write_items(
                items, self._decode_manifest_item, write, dry_run=dry_run
            )
        )

    @overload
    async def patch(
        self,
        kind: Target[Any],
        name: str | PatchBody,
        patch: PatchBody | None = None,
        *,
        type: PatchName | None = None,
        namespace: str | None = None,
        subresource: Literal["scale"],
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
        force: bool = False,
    ) -> Scale: ...
    @overload
    async def patch(
        self,
        kind: Target[T],
        name: str | PatchBody,
        patch: PatchBody | None = None,
        *,
        type: PatchName | None = None,
        namespace: str | None = None,
        subresource: str = "",
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
        force: bool = False,
    ) -> T: ...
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
    ) -> T | Scale:
        """Patches an object: ``patch("pod", "web", changes)`` or ``patch(obj, changes)``. If ``type`` is
        omitted, a list is a JSON patch and a dict is a strategic merge patch (a merge patch for custom
        resources). The type ``apply`` requires ``field_manager``.

        Unknown fields are dropped with a warning, or rejected with ``field_validation="Strict"``.
        """
        if patch is None:
            name, patch = "", name
        if not isinstance(name, str) or (isinstance(patch, str) and not name):
            raise TypeError('pass a kind, a name and a patch: patch("pod", "web", {"metadata": ...})')
        resource, name, namespace = await self._resolve_target(kind, name, namespace)
        if models.is_kubernetes_client_model(patch):
            patch = models.to_manifest(patch)
        with mistakes.annotate_patch_errors(patch, resource, subresource):
            patched: T = await super().patch(
                get_user_class(kind) or resource,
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
        # An apply does not warn about an ignored status, because exported manifests often include one.
        may_ignore_status = not subresource and type != "apply" and resource.subresource("status")
        if may_ignore_status and status_changes.is_status_ignored(patch, patched):
            mistakes.warn_of_ignored_status(resource)
        return patched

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
        """Deletes an object: ``delete(obj)`` or ``delete(Pod, "web")``. Returns the object if it still exists
        (graceful deletion, finalizers), otherwise the deleted object or a Status. With ``missing_ok``,
        returns a NotFound Status if the object does not exist.
        """
        resource, name, namespace = await self._resolve_target(kind, name, namespace)
        try:
            return await super().delete(
                get_user_class(kind) or resource,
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
    ) -> Status:
        """Evicts a pod, given as an object or by name. Raises ApiError (429) if a PodDisruptionBudget forbids
        the eviction.
        """
        from kube.api.types.policy_v1 import Eviction  # noqa: PLC0415  # lazy import: rarely needed

        resource, name, namespace = await self._resolve_target(treat_bare_name_as_pod(name), "", namespace)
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
        type: str,  # noqa: A002  # named after the condition's field
        status: bool | Literal["True", "False", "Unknown"] | None,
        *,
        reason: str = "",
        message: str = "",
        fields: Mapping[str, Any] | Struct | None = None,
    ) -> T:
        """Sets a status condition for the object's current generation. A ``status`` of None means Unknown.

        ``fields`` holds other status fields to set in the same request. A dict is a merge patch with JSON names.
        An instance of the status class replaces each field, except one that defaults to None or empty and was
        not passed to the constructor.

        Writes nothing if the status already has these values. Raises ConflictError if this condition or one of
        these fields has changed since the object was read, unless the same reconcile has changed it.
        """
        if not getattr(getattr(obj, "metadata", None), "resource_version", ""):
            raise TypeError("set_condition needs the object that the server has returned")
        condition = status_changes.build_condition(type, status, reason, message)
        writer = await self._create_status_writer(obj)
        written: T = await writer.set_condition(condition, fields or {}, self.clock.now())
        return written

    async def update_status(
        self,
        obj: T | Mapping[str, Any],
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        field_manager: str = "",
    ) -> T:
        """Replaces the status. All other fields of ``obj`` except its metadata are ignored. Raises ConflictError
        if the object has changed since it was read, unless the same reconcile has changed it.
        """
        update: Callable[[Any], Awaitable[T]] = partial(
            super().update_status, namespace=namespace, dry_run=dry_run, field_manager=field_manager
        )
        if self._history is None or not isinstance(getattr(obj, "metadata", None), ObjectMeta):
            return await update(obj)
        writer = await self._create_status_writer(obj)
        written: T = await writer.update_status(update)
        return written

    async def _create_status_writer(self, obj: Any) -> "status_writer.StatusWriter":
        resource, _, _ = await self._resolve_target(obj, "", None)
        return status_writer.StatusWriter(self._uncached or self, self._history, resource, obj)

    async def scale(
        self,
        kind: Target[Any],
        name: str | int = "",
        replicas: int | None = None,
        *,
        namespace: str | None = None,
    ) -> None:
        """Sets the replica count without waiting for the pods: ``scale("deployment", "web", 3)`` or
        ``scale(obj, 3)``.
        """
        if isinstance(name, int):
            replicas = name
            name = ""
        if replicas is None:
            raise TypeError(
                'pass the replicas as a number, as in scale("deployment", "web", 3) or scale(obj, 3)'
            )
        resource, name, namespace = await self._resolve_scalable_target(kind, name, namespace)
        patch = {"spec": {"replicas": replicas}}
        await self.patch(resource, name, patch, type="merge", namespace=namespace, subresource="scale")

    async def update_scale(
        self, kind: Kind[Any], name: str, scale: Scale, *, namespace: str | None = None, dry_run: bool = False
    ) -> Scale:
        """Writes back a Scale returned by ``get_scale``. Unlike ``scale``, raises ConflictError if the object
        has changed since it was read.
        """
        resource, name, namespace = await self._resolve_scalable_target(
            kind, name, namespace or scale.metadata.namespace
        )
        return await self.update_subresource(
            resource, name, "scale", scale, namespace=namespace, dry_run=dry_run
        )

    async def _resolve_scalable_target(
        self, given: Any, name: str, namespace: str | None
    ) -> tuple[Resource, str, str]:
        resource, name, namespace = await self._resolve_target(given, name, namespace)
        if resource.subresource("scale") is None:
            raise bad_request(f"{resource.group_resource} can't be scaled: they have no subresource scale")
        return resource, name, namespace


def treat_bare_name_as_pod(target: Any) -> Any:
    return f"pod/{target}" if isinstance(target, str) and "/" not in target else target
