"""Converts user-supplied objects (typed objects, dicts and manifests) and resolves their kinds for ``TypedClient``."""

from collections.abc import Callable, Mapping
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any, cast

from msgspec.structs import replace

from kube.api.resources import Resource, ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import Secret
from kube.apimachinery.errors import ApiError, InvalidError, NotFoundError
from kube.base.on_demand import LazyModule
from kube.client import mistakes, models
from kube.client.http.transport import HTTPTransport
from kube.client.interface import ObjectList, RequestOptions, Transport, Verb
from kube.client.kinds import Kind, is_user_class
from kube.client.typed import TypedClient
from kube.sdk.kinds import KindResolver

if TYPE_CHECKING:
    from kube.client.classes import codec
    from kube.sdk import convert, manifests, sources
else:
    # Import lazily: programs that only pass typed objects need neither these modules nor the YAML parser.
    codec = LazyModule("kube.client.classes.codec")
    convert = LazyModule("kube.sdk.convert")
    sources = LazyModule("kube.sdk.sources")
    manifests = LazyModule("kube.sdk.manifests")


class ResolvingClient(TypedClient):
    """A ``TypedClient`` that discovers unknown kinds, and accepts dicts and other libraries' objects."""

    def __init__(
        self,
        transport: Transport,
        *,
        resources: ResourceTable | Callable[[], ResourceTable] | None,
        namespace: str,
        service_account: str,
    ) -> None:
        super().__init__(transport, resources=resources, namespace=namespace, service_account=service_account)
        self._http: Any = transport if hasattr(transport, "open_websocket") else None
        self._kinds = KindResolver(self, cast("HTTPTransport | None", self._http))

    async def discover(self, kind: Kind[Any]) -> Resource:
        """Returns the resource for a kind. An HTTP client runs API discovery if it does not know the kind yet."""
        return await self._kinds.resolve(self.resource, kind)

    async def _resolve_target(
        self, given: Any, name: str, namespace: str | None
    ) -> tuple[Resource, str, str]:
        """Returns the resource, name and namespace that a ``Target`` refers to."""
        given_name = name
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
            models.reject_foreign_object(given)
            resource = await self.discover(given)
        else:
            if not (hasattr(given, "api_version") and hasattr(given.metadata, "namespace")):
                models.reject_foreign_object(given)
            resource = await self._kinds.resolve_gvk(given.api_version, given.kind)
            name, namespace = given.metadata.name, namespace or given.metadata.namespace
        if given_name and given_name != name:
            raise TypeError(
                f"the object is named {name!r}, not {given_name!r}: pass only the object, or a kind and a name"
            )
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
        except InvalidError as error:
            mistakes.add_time_zone_hint(error)
            raise
        except (ApiError, AttributeError, TypeError) as error:
            if (
                getattr(error, "code", 400) == 400
                and not is_user_class(type(obj))
                and (better := mistakes.explain_invalid_object(obj, type(obj)))
            ):
                raise better from None
            raise
        return self._report_warnings_and_track_crd(written, options, warnings)

    async def _discover_object_kind(self, obj: Any) -> None:
        models.reject_foreign_object(obj)
        if is_user_class(type(obj)):
            codec.inspect_class(type(obj))
        if not (hasattr(obj, "api_version") and hasattr(obj, "metadata")) or isinstance(obj, type):
            raise TypeError(
                f"pass a dict or an object, not {type(obj).__name__}: apply takes classes, strings, paths and lists"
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
        known: Kind[Any] = kind
        if not isinstance(kind, Resource) and not (
            isinstance(kind, type) and kind in self._resources_by_type
        ):
            resource = await self.discover(kind)
            known = get_user_class(kind) or get_user_class(more.get("body")) or resource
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
        resource = await self.discover(kind)
        return await super()._send_collection_request(
            verb, get_user_class(kind) or resource, namespace, options
        )


def get_user_class(target: object) -> type[Any] | None:
    """Returns the user's class if the target is one, or an instance of one."""
    cls = target if isinstance(target, type) else type(target)
    return cls if is_user_class(cls) else None
