"""The discovery documents, derived from the resource table.

Legacy discovery has ``/api``, ``/apis``, ``/apis/GROUP`` and a resource list for each group version.
Aggregated discovery (KEP-3352) returns everything under ``/api`` or ``/apis`` as one document with an ETag.
Documents are built lazily and rebuilt when the table changes.
"""

from hashlib import sha512
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.resources import GroupInfo, Resource, ResourceTable, Subresource
from kube.api.types import apidiscovery_v2
from kube.apimachinery.meta import v1 as meta_v1

AGGREGATED_GROUP: Final = "apidiscovery.k8s.io"

ANY_ADDRESS: Final = "0.0.0.0/0"


class AggregatedDiscoveryDocument(Struct, frozen=True):
    """An aggregated discovery document, together with its JSON encoding and ETag."""

    document: apidiscovery_v2.APIGroupDiscoveryList
    body: bytes
    etag: str


class _DiscoveryDocumentCache:
    """The cached discovery documents for one revision of the resource table."""

    def __init__(self, revision: int) -> None:
        self.revision = revision
        self.groups: meta_v1.APIGroupList | None = None
        self.resources: dict[tuple[str, str], meta_v1.APIResourceList] = {}
        self.aggregated: dict[tuple[bool, str], AggregatedDiscoveryDocument] = {}


class DiscoveryDocuments:
    """Builds and caches the discovery documents for a resource table."""

    def __init__(self, table: ResourceTable, features: EnabledFeatureGates = LATEST) -> None:
        self._table = table
        self._has_hashes = "StorageVersionHash" in features
        self.aggregated_versions = (
            ("v2",) if "AggregatedDiscoveryRemoveBetaType" in features else ("v2", "v2beta1")
        )
        """The API versions in which aggregated discovery is served. All versions use the same document structure."""
        self._cached = _DiscoveryDocumentCache(table.revision)
        self.has_builtin_group = table.has_builtin_group

    def _get_up_to_date_document_cache(self) -> _DiscoveryDocumentCache:
        if self._cached.revision != self._table.revision:
            self._cached = _DiscoveryDocumentCache(self._table.revision)
        return self._cached

    def api_versions(self, server_address: str) -> meta_v1.APIVersions:
        """Returns the document for ``/api``. ``server_address`` is the ``host:port`` at which clients reach
        the server.
        """
        core = next((group.versions for group in self._table.groups() if not group.name), ())
        address = meta_v1.ServerAddressByClientCIDR(client_cidr=ANY_ADDRESS, server_address=server_address)
        return meta_v1.APIVersions(versions=core, server_address_by_client_cidrs=(address,))

    def group_list(self) -> meta_v1.APIGroupList:
        """Returns the document for ``/apis``."""
        documents = self._get_up_to_date_document_cache()
        if documents.groups is None:
            named = (group for group in self._table.groups() if group.name)
            documents.groups = meta_v1.APIGroupList(groups=tuple(map(_build_api_group, named)))
        return documents.groups

    def group(self, name: str) -> meta_v1.APIGroup | None:
        """Returns the document for ``/apis/GROUP``, or None if the group is not served."""
        for group in self.group_list().groups:
            if group.name == name:
                return msgspec.structs.replace(group, kind="APIGroup", api_version="v1")
        return None

    def resource_list(self, group: str, version: str) -> meta_v1.APIResourceList | None:
        """Returns the document for ``/apis/GROUP/VERSION`` or ``/api/v1``, or None if the version is not served."""
        cached = self._get_up_to_date_document_cache().resources
        if (group, version) not in cached:
            resources = self._discoverable_resources(group, version)
            if not resources:
                return None
            cached[group, version] = meta_v1.APIResourceList(
                group_version=resources[0].api_version,
                resources=tuple(
                    entry
                    for resource in resources
                    for entry in _build_api_resources(
                        resource, has_hash=self._has_hashes or resource.is_custom
                    )
                ),
            )
        return cached[group, version]

    def _discoverable_resources(self, group: str, version: str) -> tuple[Resource, ...]:
        return tuple(
            resource
            for resource in self._table.unshadowed_resources(group, version)
            if resource.discovery_verbs
        )

    def aggregated_document(self, *, core: bool, version: str = "v2") -> AggregatedDiscoveryDocument:
        """Returns the aggregated document for ``/api`` (if ``core``) or ``/apis``, as
        ``apidiscovery.k8s.io/VERSION``.
        """
        cached = self._get_up_to_date_document_cache().aggregated
        if (core, version) not in cached:
            api_version = f"{AGGREGATED_GROUP}/{version}"
            items = tuple(
                self._group_discovery(group, api_version)
                for group in self._table.groups()
                if core == (group.name == "")
            )
            document = apidiscovery_v2.APIGroupDiscoveryList(api_version=api_version, items=items)
            # List items are encoded without kind and apiVersion.
            bare = tuple(replace(item, kind=msgspec.UNSET, api_version=msgspec.UNSET) for item in items)
            body = msgspec.json.encode(replace(document, items=bare))
            etag = f'"{sha512(body).hexdigest().upper()}"'
            cached[core, version] = AggregatedDiscoveryDocument(document, body, etag)
        return cached[core, version]

    def _group_discovery(self, group: GroupInfo, api_version: str) -> apidiscovery_v2.APIGroupDiscovery:
        return apidiscovery_v2.APIGroupDiscovery(
            api_version=api_version,
            metadata=meta_v1.ObjectMeta(name=group.name),
            versions=tuple(self._build_version_discovery(group.name, version) for version in group.versions),
        )

    def _build_version_discovery(self, group: str, version: str) -> apidiscovery_v2.APIVersionDiscovery:
        """Returns the entry for a group version. It is ``Stale`` if the resources of its extension server are
        unknown.
        """
        resources = tuple(map(_build_resource_discovery, self._discoverable_resources(group, version)))
        freshness = "Current" if resources else "Stale"
        return apidiscovery_v2.APIVersionDiscovery(version=version, resources=resources, freshness=freshness)


def _build_api_group(group: GroupInfo) -> meta_v1.APIGroup:
    versions = tuple(
        meta_v1.GroupVersionForDiscovery(group_version=f"{group.name}/{version}", version=version)
        for version in group.versions
    )
    return meta_v1.APIGroup(name=group.name, versions=versions, preferred_version=versions[0])


def _build_api_resources(resource: Resource, *, has_hash: bool) -> list[meta_v1.APIResource]:
    entries = [
        meta_v1.APIResource(
            name=resource.plural,
            singular_name=resource.singular,
            namespaced=resource.namespaced,
            kind=resource.discovery_kind,
            verbs=resource.discovery_verbs,
            short_names=resource.short_names,
            categories=resource.categories,
            storage_version_hash=resource.storage_version_hash if has_hash else "",
        )
    ]
    for subresource in resource.subresources:
        group, version = _subresource_group_version(resource, subresource)
        entries.append(
            meta_v1.APIResource(
                name=f"{resource.plural}/{subresource.name}",
                namespaced=resource.namespaced,
                group=group,
                version=version,
                kind=subresource.kind,
                verbs=subresource.verbs,
            )
        )
    return entries


def _subresource_group_version(resource: Resource, subresource: Subresource) -> tuple[str, str]:
    """Returns the group and version of a subresource's kind, or empty strings if they match the parent resource."""
    home = (subresource.group, subresource.version)
    return ("", "") if home == resource.group_version else home


def _build_resource_discovery(resource: Resource) -> apidiscovery_v2.APIResourceDiscovery:
    return apidiscovery_v2.APIResourceDiscovery(
        resource=resource.plural,
        response_kind=_response_kind(resource),
        scope="Namespaced" if resource.namespaced else "Cluster",
        singular_resource=resource.singular,
        verbs=resource.discovery_verbs,
        short_names=resource.short_names,
        categories=resource.categories,
        subresources=tuple(
            _build_subresource_discovery(resource, subresource) for subresource in resource.subresources
        ),
    )


def _response_kind(resource: Resource) -> meta_v1.GroupVersionKind:
    """Returns the resource's ``responseKind`` for discovery. As upstream, the group and version are filled in
    only for custom resources.
    """
    if resource.is_custom and resource.stored:
        return meta_v1.GroupVersionKind(group=resource.group, version=resource.version, kind=resource.kind)
    return meta_v1.GroupVersionKind(kind=resource.discovery_kind)


def _build_subresource_discovery(
    resource: Resource, subresource: Subresource
) -> apidiscovery_v2.APISubresourceDiscovery:
    home = (subresource.group, subresource.version)
    group, version = (
        home if resource.is_custom and resource.stored else _subresource_group_version(resource, subresource)
    )
    return apidiscovery_v2.APISubresourceDiscovery(
        subresource=subresource.name,
        response_kind=meta_v1.GroupVersionKind(group=group, version=version, kind=subresource.kind),
        verbs=subresource.verbs,
    )
