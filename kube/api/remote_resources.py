"""Builds resource table entries for an extension server from its discovery document."""

from collections.abc import Iterator

from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.resources import ObjectHandler, Resource, Subresource
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.meta.v1 import APIResource, APIResourceList
from kube.apimachinery.serializer import encode
from kube.base.cache import memoize


class RemoteResource(Resource, frozen=True, kw_only=True):
    """A resource whose requests are proxied to an extension server."""

    entry: APIResource

    @property
    def objects(self) -> ObjectHandler:
        return _build_schemaless_object_handler(self.api_version, self.kind)

    @property
    def storage_version_hash(self) -> str:
        return self.entry.storage_version_hash

    @property
    def openapi_fingerprint(self) -> bytes:
        return encode((self.gvk, self.entry))


@memoize(256)
def _build_schemaless_object_handler(api_version: str, kind: str) -> ObjectHandler:
    return CustomObjectHandler(api_version, kind, JSONSchemaProps(x_kubernetes_preserve_unknown_fields=True))


def resources_from_discovery(group: str, version: str, found: APIResourceList) -> Iterator[RemoteResource]:
    for entry in found.resources:
        if "/" in entry.name or not entry.kind:
            continue
        yield RemoteResource(
            group=group,
            version=version,
            kind=entry.kind,
            plural=entry.name,
            singular=entry.singular_name,
            list_kind=f"{entry.kind}List",
            namespaced=entry.namespaced,
            verbs=entry.verbs,
            short_names=entry.short_names,
            categories=entry.categories,
            subresources=tuple(
                Subresource(
                    name=part.name.partition("/")[2],
                    kind=part.kind,
                    group=part.group or group,
                    version=part.version or version,
                    verbs=part.verbs,
                )
                for part in found.resources
                if part.name.startswith(f"{entry.name}/")
            ),
            stored=False,
            storage_group=group,
            storage_version=version,
            storage_prefix="",
            type_reference="",
            entry=entry,
        )
