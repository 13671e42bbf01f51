"""Defines ``Resource``, an entry in the resource table, with its URL paths, storage keys and names."""

from base64 import b64encode
from hashlib import sha256
from typing import Any, Literal

from msgspec import Struct, json

from kube.api.resources.objects import ObjectHandler, StructType, get_object_handler
from kube.api.resources.selectable import SelectableField
lazy from kube.api.json_schema.builder import SchemaBuilder
lazy from kube.api.printers.columns import TablePrinter
lazy from kube.api.printers.registry import printer_for

Method = Literal["GET", "PUT", "POST", "PATCH", "DELETE", "HEAD", "OPTIONS"]
GarbageCollection = Literal["DeleteDependents", "OrphanDependents", "Unsupported"]


def hash_storage_version(group: str, version: str, kind: str) -> str:
    """Returns the storageVersionHash, which clients compare to detect a change of storage version."""
    return b64encode(sha256(f"{group}/{version}/{kind}".encode()).digest()[:8]).decode()


class Subresource(Struct, frozen=True, kw_only=True):
    """A subresource, such as ``pods/exec``.

    ``group``, ``version`` and ``kind`` identify the type of the request and response bodies. For exec,
    attach, portforward and proxy, they identify the type of the query parameters instead, such as
    PodExecOptions.
    """

    name: str
    kind: str
    group: str
    version: str
    verbs: tuple[str, ...]
    methods: tuple[Method, ...] = ()
    """The HTTP methods that a connection subresource such as exec accepts. Empty for other subresources."""
    takes_path: bool = False
    """Whether the rest of the URL path is passed on to the backend, as for proxy."""
    options: str = ""
    """The kind that describes the query parameters, such as PodLogOptions. Empty if the standard options apply."""
    also_accepts: tuple[tuple[str, str], ...] = ()
    """Other API (group, version) pairs that a request body for this subresource may use."""
    module: str = ""

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def is_connect_subresource(self) -> bool:
        return bool(self.methods)

    @property
    def objects(self) -> ObjectHandler:
        """The decoding and defaulting operations for this subresource's request bodies."""
        return get_object_handler(f"{self.module}:{self.kind}")

    @property
    def type(self) -> StructType:
        return get_object_handler(f"{self.module}:{self.kind}").type


class Resource(Struct, frozen=True, kw_only=True):
    """One served version of one resource.

    Versions of a resource that are stored together have the same ``storage_group``, ``storage_resource`` and
    ``storage_version``. Examples are autoscaling v1 and v2, and the Events of the core group and of
    events.k8s.io.
    """

    group: str
    """The API group, which is empty for the core group."""
    version: str
    """The API version without the group, such as ``v1``."""
    kind: str
    """The kind, such as ``Deployment``."""
    plural: str
    """The resource's name in URLs, such as ``deployments``."""
    singular: str
    list_kind: str
    namespaced: bool
    """Whether the objects belong to namespaces."""
    verbs: tuple[str, ...]
    """The supported verbs, sorted as in discovery."""
    short_names: tuple[str, ...] = ()
    """The abbreviations that kubectl accepts, such as ``deploy``."""
    categories: tuple[str, ...] = ()
    subresources: tuple[Subresource, ...] = ()
    """The subresources, sorted by name."""
    selectable_fields: tuple[SelectableField, ...] = ()
    """The fields that a fieldSelector may use in addition to metadata.name and metadata.namespace."""
    field_error: str = ""
    """The error message for an unsupported field selector, with the placeholder ``{label}``. Empty if the
    kind has no selectable fields.
    """
    generation: bool = False
    """Whether ``metadata.generation`` starts at 1 and grows with each change outside of status."""
    created_by_update: bool = False
    """Whether a PUT to a name that does not exist creates the object."""
    needs_version: bool = False
    """Whether an update must specify a resourceVersion."""
    garbage_collection: GarbageCollection = "DeleteDependents"
    """What a DELETE without a propagationPolicy does to dependents. With "Unsupported", no garbage collection
    finalizers are set.
    """
    ttl: int = 0
    """Seconds until an object expires after its last write; 0 is forever."""
    indexed_fields: tuple[str, ...] = ()
    """The selectable fields that the watch cache indexes (upstream's trigger and indexer functions)."""
    returns_deleted: bool = False
    """Whether a completed DELETE returns the object instead of a Status."""
    stored: bool = True
    """False for resources that are never persisted: reviews, bindings and componentstatuses."""
    deprecation: str = ""
    """The deprecation warning to send with every response, or empty if the resource is not deprecated."""
    storage_group: str
    storage_version: str
    storage_prefix: str
    """The storage key prefix under ``/registry/``, without leading or trailing slashes: ``pods``,
    ``services/specs``.
    """
    type_reference: str
    """The Struct class as ``module:Name``, or empty for custom resources."""

    @property
    def api_version(self) -> str:
        """The apiVersion string, such as ``v1`` or ``apps/v1``."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def group_version(self) -> tuple[str, str]:
        return (self.group, self.version)

    @property
    def gvr(self) -> tuple[str, str, str]:
        return (self.group, self.version, self.plural)

    @property
    def gvk(self) -> tuple[str, str, str]:
        return (self.group, self.version, self.kind)

    @property
    def group_resource(self) -> str:
        """The resource's name in error messages, such as ``pods`` or ``deployments.apps``."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def storage_gvk(self) -> tuple[str, str, str]:
        return (self.storage_group, self.storage_version, self.kind)

    @property
    def storage_version_hash(self) -> str:
        """The storageVersionHash for discovery, or an empty string if the resource is not stored."""
        return hash_storage_version(*self.storage_gvk) if self.stored else ""

    @property
    def discovery_kind(self) -> str:
        return self.kind

    @property
    def discovery_verbs(self) -> tuple[str, ...]:
        """The verbs listed in discovery. The server may accept a few more."""
        return self.verbs

    @property
    def is_custom(self) -> bool:
        """Whether this is a custom resource rather than a built-in one."""
        return not self.type_reference

    @property
    def objects(self) -> ObjectHandler:
        """The handler that decodes, defaults and patches objects of this kind. The kind's Python class is
        imported on first access.

        Custom resources override this property.
        """
        return get_object_handler(self.type_reference)

    @property
    def type(self) -> StructType:
        return get_object_handler(self.type_reference).type

    @property
    def printer(self) -> TablePrinter:
        """The table printer for ``kubectl get``. Custom resources override this."""
        return printer_for(self.group, self.kind)

    @property
    def openapi_fingerprint(self) -> bytes:
        """A value that changes whenever the resource's OpenAPI documents would change."""
        return json.encode(self)

    def build_openapi_schema(self, _: SchemaBuilder) -> dict[str, Any]:
        """Returns the OpenAPI schema of a custom resource. The schemas of built-in kinds are built from
        ``fields.tsv`` instead.
        """
        return {"type": "object", "x-kubernetes-preserve-unknown-fields": True}

    def subresource(self, name: str) -> Subresource | None:
        for subresource in self.subresources:
            if subresource.name == name:
                return subresource
        return None

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """Returns the URL path of an object or collection. Without a namespace, it is the cluster-wide path."""
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        scope = f"/namespaces/{namespace}" if self.namespaced and namespace else ""
        parts = [root, scope, "/", self.plural]
        if name:
            parts += ["/", name]
        if subresource:
            parts += ["/", subresource]
        return "".join(parts)

    def prefix(self) -> str:
        """Returns the storage key prefix of the resource's objects, with a trailing slash."""
        return f"/registry/{self.storage_prefix}/"

    def accepts_field_label(self, label: str) -> bool:
        if label == "metadata.name" or any(field.label == label for field in self.selectable_fields):
            return True
        return label == "metadata.namespace" and (self.namespaced or not self.field_error)

    def field_label_error(self, label: str) -> str:
        """Returns the error message for a label that ``accepts_field_label`` rejects."""
        if self.field_error:
            return self.field_error.format(label=label)
        return f'"{label}" is not a known field selector: only "metadata.name", "metadata.namespace"'
