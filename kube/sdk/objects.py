"""Converts user-supplied objects (typed objects, dicts and manifests) and resolves their kinds for ``TypedClient``."""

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
from kube.base.on_demand import LazyModule
from kube.client import mistakes, models
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ObjectList, RequestOptions, Transport, Verb
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, T
from kube.client.typed import PatchBody, PatchName, PropagationPolicy, TypedClient
from kube.sdk.kinds import KindResolver

if TYPE_CHECKING:
    from kube.sdk import conditions, convert, manifests, owners, sources
else:
    # Import lazily: programs that only pass typed objects need neither these modules nor the YAML parser.
    convert = LazyModule("kube.sdk.convert")
    sources = LazyModule("kube.sdk.sources")
    conditions = LazyModule("kube.sdk.conditions")
    manifests = LazyModule("kube.sdk.manifests")
    owners = LazyModule("kube.sdk.owners")

Object = HasMetadata | Mapping[str, Any]
"""A typed object, or a dict with Kubernetes JSON field names."""
Source = Object | str | bytes | os.PathLike[str] | Iterable["Source"]
"""The objects to apply: a typed object, a dict, YAML or JSON, a file or directory path, or a list of these."""
Target: TypeAlias = Kind[T] | T | Mapping[str, Any]
"""An object, a string such as ``"deployment/web"``, or a kind (the name is then the next argument)."""


class ObjectClient(TypedClient):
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
        self._http: Any = transport if hasattr(transport, "open_websocket") else None
        self._kinds = KindResolver(self, cast("HTTPTransport | None", self._http))
        self._field_manager = "kube-actors"

    def _copy_with_field_manager(self, name: str, transport: Transport) -> Self:
        """Returns a copy of this client that uses ``name`` as its field manager. ``transport`` must wrap this
        client's transport.
        """
        other = copy(self)
        other.transport, other._field_manager = transport, name  # noqa: SLF001  # accesses another instance of this class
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
        """Returns an object: ``get(Pod, "web")`` or ``get("pod/web")``. ``resource_version="0"`` lets the
        server respond from its cache. With ``missing_ok``, returns None if the object does not exist.
        """
        known: Any = kind
        if not name:
            known, name, namespace = await self._resolve_target(kind, name, namespace)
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
        """Creates an object and returns it as stored. If ``metadata.generate_name`` is set, the server
        generates the name. For ``owner``, see ``apply``.
        """
        if owner is not None:
            (item,) = sources.read_objects([obj])
            obj = (await self._add_owner_reference(item, owner, namespace)).tree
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
        """Creates or updates objects with server-side apply and returns them in the order of ``source``. The
        source is a dict, a typed object, a YAML or JSON string, a file or directory path, or a list of these.

        Namespaces and CRDs are applied first. ``namespace`` is the default for objects without one, and
        ``force`` takes ownership of fields from other managers. If the source is invalid, raises ApiError
        (400) before anything is written. If the server rejects an object, stops there and raises the server's
        error.

        ``owner`` becomes the controller of the objects, so they default to its namespace and are deleted with
        it. ``field_manager`` defaults to ``kube-actors``, or to the controller's name inside a
        ``Controller``.
        """
        patch = partial(
            self.patch,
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
        """Deletes an object: ``delete(obj)`` or ``delete(Pod, "web")``. Returns the object if it still exists
        (graceful deletion, finalizers), otherwise the deleted object or a Status. With ``missing_ok``,
        returns a NotFound Status if the object does not exist.
        """
        resource, name, namespace = await self._resolve_target(kind, name, namespace)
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
        fields: Mapping[str, Any] | None = None,
    ) -> T:
        """Sets a status condition for the object's current generation. A ``status`` of None means Unknown.
        ``fields`` holds other status fields to set in the same request.

        Writes nothing if the status already has these values. Raises ConflictError if the object has changed
        since it was read.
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
        patch = conditions.build_status_patch(tree, condition, fields or {}, self.clock.now())
        return obj if patch is None else await self.patch(obj, patch, type="merge", subresource="status")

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
        written = await self.update_subresource(
            resource, name, "scale", scale, namespace=namespace, dry_run=dry_run
        )
        return cast("Scale", written)

    async def _resolve_scalable_target(
        self, given: Any, name: str, namespace: str | None
    ) -> tuple[Resource, str, str]:
        resource, name, namespace = await self._resolve_target(given, name, namespace)
        if resource.subresource("scale") is None:
            raise bad_request(f"{resource.group_resource} can't be scaled: they have no subresource scale")
        return resource, name, namespace

    # Conversion of user input for TypedClient

    async def discover(self, kind: Kind[Any]) -> Resource:
        """Returns the resource for a kind. An HTTP client runs API discovery if it does not know the kind yet."""
        return await self._kinds.resolve(self.resource, kind)

    async def _resolve_target(
        self, given: Any, name: str, namespace: str | None
    ) -> tuple[Resource, str, str]:
        """Returns the resource, name and namespace that a ``Target`` refers to."""
        if models.is_kubernetes_client_model(given):
            given = models.to_manifest(given)
        if isinstance(given, Mapping):
            resource, metadata = (
                await self._kinds.resolve_gvk(*convert.get_type_meta(given)),
                given.get("metadata") or {},
            )
            name, namespace = metadata.get("name", ""), namespace or metadata.get("namespace")
        elif isinstance(given, str) and not name:
            kind, _, name = given.partition("/")
            resource = await self.discover(kind)
        elif isinstance(given, type) or not hasattr(given, "metadata"):
            resource = await self.discover(given)
        else:
            resource = await self._kinds.resolve_gvk(given.api_version, given.kind)
            name, namespace = given.metadata.name, namespace or given.metadata.namespace
        if not name:
            raise ValueError("resource name may not be empty")
        return resource, name, self._resolve_namespace(resource, namespace)

    async def _decode_manifest_item(
        self, item: "sources.ManifestItem", *, lenient: bool = False
    ) -> tuple[Any, ApiError | None]:
        """Returns the typed object, and an error if the item has unknown fields. Over HTTP, unknown fields
        are left for the server to check, because a newer server may know them.
        """
        try:
            await self._kinds.resolve_gvk(*item.type)
        except LookupError as unknown_kind:
            try:
                item.decode(self.resources)
            except ApiError as error:  # raise the decoding error, because it has the line number
                for problem in str(unknown_kind).split("; ")[1:]:
                    error.add_note(problem)
                raise
        if self._http is None and not lenient:
            return item.decode(self.resources), None
        return item.decode_leniently(self.resources)

    async def _send_write(
        self,
        verb: Verb,
        obj: Any,
        namespace: str | None,
        options: RequestOptions,
        subresource: str = "",
        **_: Any,
    ) -> Any:
        warnings: list[str] = []
        body, unknown = None, None
        if models.is_kubernetes_client_model(obj):
            obj = models.to_manifest(obj)
        if type(obj) is Secret:
            mistakes.warn_of_str_in_secret_data(obj)
        elif isinstance(obj, Mapping):
            tree, lenient = obj, options.field_validation in ("Ignore", "Warn")
            obj, unknown = await self._decode_manifest_item(sources.ManifestItem(tree), lenient=lenient)
            if unknown is not None and self._http is not None:
                body, options = tree, replace(options, field_validation=options.field_validation or "Strict")
            elif unknown is not None and options.field_validation == "Warn":
                warnings += unknown.message.split("; ")
        elif type(obj) not in self._resources_by_type:
            await self._discover_object_kind(obj)
        try:
            with nullcontext() if unknown is None else manifests.translate_unknown_field_error(unknown):
                written = await super()._send_write(
                    verb, obj, namespace, options, subresource, warnings=warnings, body=body
                )
        except NotFoundError as error:
            mistakes.add_status_subresource_hint(error, self._lookup_resource(obj), subresource)
            raise
        except (ApiError, AttributeError, TypeError) as error:
            if getattr(error, "code", 400) == 400 and (
                better := mistakes.explain_invalid_object(obj, type(obj))
            ):
                raise better from None
            raise
        return self._report_warnings_and_track_crd(written, options, warnings)

    async def _discover_object_kind(self, obj: Any) -> None:
        if isinstance(obj, type) or not hasattr(obj, "api_version"):
            raise TypeError(
                f"pass a dict or an object, not {type(obj).__name__}: apply takes strings, paths and lists"
            )
        await self._kinds.resolve_gvk(obj.api_version, obj.kind)

    async def _send_named_request(
        self,
        verb: Verb,
        kind: Kind[Any],
        name: str,
        namespace: str | None,
        options: RequestOptions,
        **more: Any,
    ) -> Any:
        known = kind if isinstance(kind, type | Resource) else await self.discover(kind)
        warnings: list[str] = []
        try:
            result = await super()._send_named_request(
                verb, known, name, namespace, options, warnings=warnings, **more
            )
        except NotFoundError as error:
            mistakes.add_status_subresource_hint(error, self.resource(known), more.get("subresource", ""))
            raise
        return (
            result
            if verb in ("get", "delete")
            else self._report_warnings_and_track_crd(result, options, warnings)
        )

    def _report_warnings_and_track_crd(
        self, written: Any, options: RequestOptions, warnings: list[str]
    ) -> Any:
        if warnings:
            mistakes.warn_about_unknown_fields(warnings, written)
        if type(written) is CustomResourceDefinition and not options.dry_run:
            self._kinds.add_pending_crd(written)
        return written

    async def _send_collection_request(
        self, verb: Verb, kind: Kind[Any], namespace: str | None, options: RequestOptions
    ) -> ObjectList[Any]:
        return await super()._send_collection_request(verb, await self.discover(kind), namespace, options)


def treat_bare_name_as_pod(target: Any) -> Any:
    return f"pod/{target}" if isinstance(target, str) and "/" not in target else target
