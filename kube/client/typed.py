"""``TypedClient``, which has a method for each API verb. Reconcilers can use it, because it does no I/O or
waiting except through its transport.

``kube.sdk.client`` adds watches and waits, which need an event loop.
"""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Final, Literal, overload

from kube.api.resources import Resource, ResourceTable, build_builtin_resource_table
from kube.api.types.core_v1 import Binding, Pod
from kube.apimachinery import fields, serializer
from kube.apimachinery.meta.v1 import DeleteOptions, Preconditions, Status
from kube.base.callbacks import require_non_async_function
from kube.base.durations import WholeSeconds, to_whole_seconds
from kube.client.interface import (
    NO_OPTIONS,
    ApiRequest,
    ObjectList,
    Patch,
    PatchType,
    RequestOptions,
    Transport,
    Verb,
)
from kube.client.keys import HasMetadata
from kube.client.kinds import Kind, is_user_class, resolve_resource, resource_for_kind
from kube.client.namespaces import get_own_namespace, require_same_namespace
lazy from kube.api.types.authentication_v1 import TokenRequest
lazy from kube.api.types.autoscaling_v1 import Scale
lazy from kube.client.classes import transport as class_transport

_BUILT_IN_MODULE_PREFIX: Final = "kube.api.types."
"""The module prefix of the built-in types, which are the only types that support strategic merge patches."""

PatchName = Literal["apply", "json", "merge", "strategic"]

PATCH_TYPES: Final[Mapping[PatchName, PatchType]] = frozendict(
    {
        "apply": "application/apply-patch+yaml",
        "json": "application/json-patch+json",
        "merge": "application/merge-patch+json",
        "strategic": "application/strategic-merge-patch+json",
    }
)

PatchBody = Patch | bytes | Mapping[str, Any] | Sequence[Any]
"""A ``Patch`` with an explicit type, or just the patch's JSON as bytes, a dict or a list."""

PropagationPolicy = Literal["Background", "Foreground", "Orphan"]

WholeObjectSubresource = Literal["approval", "ephemeralcontainers", "finalize", "resize", "status"]
"""The subresources that return the object itself."""

Selector = str | Mapping[str, str]
"""A selector string in kubectl's syntax, or a mapping of the required label or field values."""

Warnings = list[str] | None
"""A list that collects the server's warnings, or None. See ``ApiRequest.warnings``."""

_SELECTORS: Final = (("label_selector", "app=web,tier!=cache"), ("field_selector", "metadata.name=web"))


def build_request_options(**given: Any) -> RequestOptions:
    """Builds RequestOptions from the non-empty arguments. Returns the shared ``NO_OPTIONS`` if all are
    empty.
    """
    given = {
        name: value
        for name, value in given.items()
        if value not in (None, "", 0) or (name == "send_initial_events" and value is not None)
    }
    if not given:
        return NO_OPTIONS
    for name, example in _SELECTORS:
        if not isinstance(given.get(name, ""), str):
            given[name] = _format_selector(name, given[name], example)
    return RequestOptions(**given)


def _format_selector(name: str, given: object, example: str) -> str:
    if not isinstance(given, Mapping) or not all(isinstance(each, str) for each in given.values()):
        raise TypeError(f'{name} is a dict of strings, or a string as in "{example}", not {given!r}')
    if name == "field_selector":
        return ",".join(fields.equality_selector(key, value) for key, value in given.items())
    # Reject commas, which the server would read as the start of another label requirement.
    if any("," in f"{key}{value}" for key, value in given.items()):
        raise ValueError(
            f'a label cannot contain a comma: select several values with "app in (a, b)", not {given!r}'
        )
    return ",".join(f"{key}={value}" for key, value in given.items())


def build_write_options(dry_run: bool, field_manager: str = "", field_validation: str = "") -> RequestOptions:
    if not (dry_run or field_manager or field_validation):  # the common case
        return NO_OPTIONS
    return build_request_options(
        dry_run=dry_run,
        field_manager=field_manager,
        field_validation=_normalize_field_validation(field_validation),
    )


def _normalize_field_validation(field_validation: str) -> str:
    """Validates the fieldValidation mode and capitalizes it, so that kubectl's lower-case spelling works too.
    The client must do this, because in-process requests bypass the server's query parsing.
    """
    mode = field_validation.capitalize()
    if mode not in ("", "Ignore", "Strict", "Warn"):
        raise ValueError(f"field_validation is Ignore, Strict or Warn, not {field_validation!r}")
    return mode


class TypedClient:
    """A client for one identity. All methods raise ApiError with the server's Status.

    A kind is a Struct type such as ``Pod``, a kubectl name, or (group, version, plural). Only a Struct type
    gives typed results.

    ``namespace`` defaults to the object's namespace, then the client's. ``list`` defaults to all namespaces.
    """

    def __init__(
        self,
        transport: Transport,
        *,
        resources: ResourceTable | Callable[[], ResourceTable] | None = None,
        namespace: str = "default",
        service_account: str = "",
    ) -> None:
        """``resources`` is the table of known kinds, or a function that returns the current table. It
        defaults to the built-in kinds. ``service_account`` names the ServiceAccount that a controller acts as
        (see ``ApiRequest``).
        """
        require_non_async_function("resources", resources)
        self.transport = transport
        """The connection to the API server, which a `ControllerManager` can share."""
        self.service_account = service_account
        table = build_builtin_resource_table() if resources is None else resources
        self._table: Callable[[], ResourceTable] = (
            (lambda: table) if isinstance(table, ResourceTable) else table
        )
        self.namespace = namespace
        """The namespace for calls that don't specify one."""
        self._resources_by_type: dict[type, Resource] = {}
        """The resource of each type that the transport itself takes and returns."""
        self._recent_objects: class_transport.RecentObjects = {}

    @property
    def resources(self) -> ResourceTable:
        """The kinds that the client knows."""
        return self._table()

    # Reading

    async def get[T: HasMetadata = Any](
        self,
        kind: Kind[T],
        name: str,
        *,
        namespace: str | None = None,
        resource_version: str | None = None,
    ) -> T:
        """Returns the latest state of an object. ``resource_version="0"`` lets the server respond from its
        cache instead.
        """
        options = build_request_options(resource_version=resource_version) if resource_version else NO_OPTIONS
        return await self._send_named_request("get", kind, name, namespace, options)

    async def list[T: HasMetadata = Any](
        self,
        kind: Kind[T],
        *,
        namespace: str | None = None,
        label_selector: Selector = "",
        field_selector: Selector = "",
        limit: int = 0,
        continue_: str = "",
        resource_version: str | None = None,
        resource_version_match: str = "",
    ) -> ObjectList[T]:
        """Lists objects. With ``limit``, returns one page. Pass the result's ``continue_`` to get the next
        page, until that token is empty.
        """
        options = build_request_options(
            label_selector=label_selector,
            field_selector=field_selector,
            limit=limit,
            continue_=continue_,
            resource_version=resource_version,
            resource_version_match=resource_version_match,
        )
        return await self._send_collection_request("list", kind, namespace, options)

    # Writing

    async def create[T: HasMetadata = Any](
        self,
        obj: T | Mapping[str, Any],
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
    ) -> T:
        """Creates an object and returns it as stored. The server generates a name if
        ``metadata.generate_name`` is used.
        """
        options = build_write_options(dry_run, field_manager, field_validation)
        written: T = await self._send_write("create", obj, namespace, options)
        return written

    @overload
    async def create_subresource(
        self,
        kind: Kind[Any],
        name: str,
        subresource: Literal["token"],
        body: TokenRequest,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> TokenRequest: ...
    @overload
    async def create_subresource(
        self,
        kind: Kind[Any],
        name: str,
        subresource: Literal["binding", "eviction"],
        body: object,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> Status: ...
    @overload
    async def create_subresource(
        self,
        kind: Kind[Any],
        name: str,
        subresource: str,
        body: object,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> Any: ...
    async def create_subresource(
        self,
        kind: Kind[Any],
        name: str,
        subresource: str,
        body: Any,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> Any:
        """Posts to a subresource such as ``pods/binding``, ``pods/eviction`` or ``serviceaccounts/token``."""
        options = build_write_options(dry_run)
        return await self._send_named_request(
            "create", kind, name, namespace, options, subresource=subresource, body=body
        )

    @overload
    async def get_subresource(
        self, kind: Kind[Any], name: str, subresource: Literal["scale"], *, namespace: str | None = None
    ) -> Scale: ...
    @overload
    async def get_subresource[T: HasMetadata = Any](
        self, kind: Kind[T], name: str, subresource: WholeObjectSubresource, *, namespace: str | None = None
    ) -> T: ...
    @overload
    async def get_subresource(
        self, kind: Kind[Any], name: str, subresource: str, *, namespace: str | None = None
    ) -> Any: ...
    async def get_subresource(
        self, kind: Kind[Any], name: str, subresource: str, *, namespace: str | None = None
    ) -> Any:
        """Returns a subresource's object, such as the Scale of ``deployments/scale``."""
        return await self._send_named_request(
            "get", kind, name, namespace, NO_OPTIONS, subresource=subresource
        )

    @overload
    async def update_subresource[T: HasMetadata = Any](
        self,
        kind: Kind[Any],
        name: str,
        subresource: str,
        body: T,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> T: ...
    @overload
    async def update_subresource(
        self,
        kind: Kind[Any],
        name: str,
        subresource: str,
        body: Mapping[str, Any],
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> Any: ...
    async def update_subresource(
        self,
        kind: Kind[Any],
        name: str,
        subresource: str,
        body: Any,
        *,
        namespace: str | None = None,
        dry_run: bool = False,
    ) -> Any:
        """Replaces a subresource that has its own kind, such as ``deployments/scale``."""
        options = build_write_options(dry_run)
        return await self._send_named_request(
            "update", kind, name, namespace, options, subresource=subresource, body=body
        )

    async def update[T: HasMetadata = Any](
        self,
        obj: T | Mapping[str, Any],
        *,
        namespace: str | None = None,
        subresource: str = "",
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
    ) -> T:
        """Replaces the object. Raises ApiError (Conflict) if its resourceVersion is set and stale."""
        options = build_write_options(dry_run, field_manager, field_validation)
        written: T = await self._send_write("update", obj, namespace, options, subresource)
        return written

    async def update_status[T: HasMetadata = Any](
        self,
        obj: T | Mapping[str, Any],
        *,
        namespace: str | None = None,
        dry_run: bool = False,
        field_manager: str = "",
    ) -> T:
        """Writes only the status. All other fields of ``obj`` except its metadata are ignored."""
        options = build_write_options(dry_run, field_manager)
        written: T = await self._send_write("update", obj, namespace, options, "status")
        return written

    async def patch[T: HasMetadata = Any](
        self,
        kind: Kind[T],
        name: str,
        patch: PatchBody,
        *,
        type: PatchName | None = None,  # noqa: A002  # kubectl patch --type
        namespace: str | None = None,
        subresource: str = "",
        dry_run: bool = False,
        field_manager: str = "",
        field_validation: str = "",
        force: bool = False,
    ) -> T:
        """Patches an object.

        The default patch type is:

        - a JSON patch if ``patch`` is a list
        - otherwise a strategic merge patch, or a merge patch for a custom resource

        ``type="apply"`` is a server-side apply and needs a ``field_manager``. Add ``force`` to take over
        conflicting fields.
        """
        options = build_request_options(
            dry_run=dry_run,
            field_manager=field_manager,
            field_validation=_normalize_field_validation(field_validation),
            force=force,
        )
        body = patch if isinstance(patch, Patch) else _encode_patch(patch, type, await self.discover(kind))
        return await self._send_named_request(
            "patch", kind, name, namespace, options, subresource=subresource, body=body
        )

    async def delete[T: HasMetadata = Any](
        self,
        kind: Kind[T],
        name: str,
        *,
        namespace: str | None = None,
        grace_period_seconds: WholeSeconds | None = None,
        propagation_policy: PropagationPolicy | None = None,
        preconditions: Preconditions | None = None,
        dry_run: bool = False,
    ) -> T | Status:
        """Deletes an object. Returns the object if it still exists (graceful deletion, finalizers), and
        otherwise the deleted object or a Status.
        """
        how = _build_delete_options(grace_period_seconds, propagation_policy, preconditions)
        return await self._send_named_request(
            "delete", kind, name, namespace, build_request_options(dry_run=dry_run, delete=how)
        )

    async def delete_collection[T: HasMetadata = Any](
        self,
        kind: Kind[T],
        *,
        namespace: str | None = None,
        label_selector: Selector = "",
        field_selector: Selector = "",
        grace_period_seconds: WholeSeconds | None = None,
        propagation_policy: PropagationPolicy | None = None,
        dry_run: bool = False,
    ) -> ObjectList[T]:
        """Deletes the matching objects in one namespace, by default the client's. Without selectors, all
        objects match.
        """
        options = build_request_options(
            dry_run=dry_run,
            delete=_build_delete_options(grace_period_seconds, propagation_policy, None),
            label_selector=label_selector,
            field_selector=field_selector,
        )
        namespace = self._resolve_namespace(await self.discover(kind), namespace)
        return await self._send_collection_request("deletecollection", kind, namespace, options)

    # Subresources with their own request types

    def bind(self, binding: Binding, *, dry_run: bool = False) -> Coroutine[Any, Any, Status]:
        """Binds the pod named in the Binding's metadata to the target node."""
        metadata = binding.metadata
        options = build_write_options(dry_run)
        kind: Kind[Any] = Pod
        return self._send_named_request(
            "create", kind, metadata.name, metadata.namespace, options, subresource="binding", body=binding
        )

    # Resources

    def resource(self, kind: Kind[Any]) -> Resource:
        """Returns the resource for a kind. Raises LookupError if it is not in the client's resource table."""
        if isinstance(kind, type):
            api_resource = self._resources_by_type.get(kind)
            if api_resource is None:
                api_resource = resolve_resource(self.resources, kind)
                if not is_user_class(kind) or api_resource.objects.type is kind:
                    self._resources_by_type[kind] = api_resource
            return api_resource
        return resolve_resource(self.resources, kind)

    async def discover(self, kind: Kind[Any]) -> Resource:
        """Like ``resource``, but a subclass may ask the server about unknown kinds."""
        return self.resource(kind)

    def _get_transport_for(self, kind: object, *, needs_whole_lists: bool = False) -> Transport:
        """Returns a transport whose objects have the type that ``kind`` promises."""
        if isinstance(kind, type) and kind not in self._resources_by_type and is_user_class(kind):
            return class_transport.ClassTransport(
                self.transport,
                kind,
                self._recent_objects,
                self._checkpoint,
                needs_whole_lists=needs_whole_lists,
            )
        return self.transport

    async def _checkpoint(self) -> None:
        """A subclass may yield to the event loop here, which this pure module can't."""

    def _lookup_resource(self, obj: Any) -> Resource:
        """Looks up an object's resource, and caches it in ``_resources_by_type`` for built-in types. Raises
        LookupError.
        """
        resource = resource_for_kind(self.resources, obj.api_version, obj.kind)
        # All custom resources use the same Python class, so the class can't serve as their cache key.
        if not resource.is_custom and resource.type is type(obj):
            self._resources_by_type[type(obj)] = resource
        return resource

    def _resolve_namespace(self, resource: Resource, namespace: str | None) -> str:
        return namespace or self.namespace if resource.namespaced else ""

    def _choose_namespace(self, resource: Resource, argument: str | None, own: str | None) -> str:
        """Returns the namespace for an object that may name its ``own``. Raises ApiError (400) if the two differ."""
        if argument and resource.namespaced:
            require_same_namespace(resource.kind, argument, own)
        return self._resolve_namespace(resource, argument or own)

    def _send_write(
        self,
        verb: Verb,
        obj: Any,
        namespace: str | None,
        options: RequestOptions,
        subresource: str = "",
        *,
        warnings: Warnings = None,
        body: Any = None,
        is_body_copied: bool = False,
    ) -> Coroutine[Any, Any, Any]:
        """Sends a write request for the typed object ``obj``. If ``body`` is given, it is sent in place of
        ``obj``. The ``Client`` subclass overrides this method to also accept dicts.
        """
        resource, metadata = (
            self._resources_by_type.get(type(obj)) or self._lookup_resource(obj),
            obj.metadata,
        )
        request = ApiRequest(
            verb=verb,
            resource=resource,
            namespace=self._choose_namespace(resource, namespace, metadata.namespace),
            name=metadata.name if verb == "update" else "",
            subresource=subresource,
            body=obj if body is None else body,
            is_body_copied=is_body_copied,
            options=options,
            service_account=self.service_account,
            warnings=warnings,
        )
        return self._get_transport_for(type(obj)).call(request)

    def _send_named_request[T: HasMetadata = Any](
        self,
        verb: Verb,
        kind: Kind[T],
        name: str,
        namespace: str | None,
        options: RequestOptions,
        *,
        subresource: str = "",
        body: Any = None,
        warnings: Warnings = None,
    ) -> Coroutine[Any, Any, T]:
        if not name:
            raise ValueError("resource name may not be empty")
        resource = self.resource(kind)
        if verb in ("create", "update"):
            namespace = self._choose_namespace(resource, namespace, get_own_namespace(body))
        request = ApiRequest(
            verb=verb,
            resource=resource,
            namespace=self._resolve_namespace(resource, namespace),
            name=name,
            subresource=subresource,
            body=body,
            options=options,
            service_account=self.service_account,
            warnings=warnings,
        )
        return self._get_transport_for(kind).call(request)

    def _send_collection_request[T: HasMetadata = Any](
        self,
        verb: Verb,
        kind: Kind[T],
        namespace: str | None,
        options: RequestOptions,
        *,
        warnings: Warnings = None,
    ) -> Coroutine[Any, Any, ObjectList[T]]:
        resource = self.resource(kind)
        request = ApiRequest(
            verb=verb,
            resource=resource,
            namespace=namespace or "",
            options=options,
            service_account=self.service_account,
            warnings=warnings,
        )
        return self._get_transport_for(kind, needs_whole_lists=verb == "list").call(request)


def _encode_patch(
    patch: bytes | Mapping[str, Any] | Sequence[Any], name: PatchName | None, of: Resource
) -> Patch:
    if isinstance(patch, str):
        raise TypeError("a patch is a dict, a list, or JSON as bytes, not a str")
    if name is None:
        if isinstance(patch, Sequence) and not isinstance(patch, bytes):
            name = "json"
        else:
            name = "strategic" if of.type_reference.startswith(_BUILT_IN_MODULE_PREFIX) else "merge"
    elif name not in PATCH_TYPES:
        raise ValueError(f"the type of a patch is one of {', '.join(PATCH_TYPES)}, not {name!r}")
    data = patch if isinstance(patch, bytes) else serializer.encode_input(patch)
    return Patch(PATCH_TYPES[name], data)


def _build_delete_options(
    grace_period_seconds: WholeSeconds | None,
    propagation_policy: str | None,
    preconditions: Preconditions | None,
) -> DeleteOptions | None:
    if grace_period_seconds is None and propagation_policy is None and preconditions is None:
        return None
    return DeleteOptions(
        grace_period_seconds=to_whole_seconds(grace_period_seconds, "grace_period_seconds"),
        propagation_policy=propagation_policy,
        preconditions=preconditions,
    )
