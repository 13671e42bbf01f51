"""One row of the resource table, with the paths, keys and names that follow from it."""

from base64 import b64encode
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Literal

from msgspec import Struct, json

from kube.api.resources.objects import Objects, StructType, objects_of
from kube.api.resources.selectable import SelectableField

if TYPE_CHECKING:
    from kube.api.json_schema.builder import SchemaBuilder
    from kube.api.printers.columns import Printer

Method = Literal["GET", "PUT", "POST", "PATCH", "DELETE", "HEAD", "OPTIONS"]
GarbageCollection = Literal["DeleteDependents", "OrphanDependents", "Unsupported"]


def hash_of_kind(group: str, version: str, kind: str) -> str:
    """What clients compare to learn that objects are stored in another version."""
    return b64encode(sha256(f"{group}/{version}/{kind}".encode()).digest()[:8]).decode()


class Subresource(Struct, frozen=True, kw_only=True):
    """A subresource of a resource, ``pods/exec``.

    ``group`` and ``version`` are those of ``kind``, the type of the request and response body; for a
    connection (exec, attach, portforward, proxy) ``kind`` is the type of its query parameters instead, and
    for a log the query parameters' type is ``options``.
    """

    name: str
    kind: str
    group: str
    version: str
    verbs: tuple[str, ...]
    methods: tuple[Method, ...] = ()
    """The HTTP methods of a connection, independent of the authorized verb; empty for other subresources."""
    takes_path: bool = False
    """Whether the rest of the URL belongs to the backend (proxy)."""
    options: str = ""
    """Kind of the query parameters, where they are not the usual ones of the verb."""
    also_accepts: tuple[tuple[str, str], ...] = ()
    """Further group and version pairs of ``kind`` that are read from a request body."""
    module: str = ""

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def is_connection(self) -> bool:
        return bool(self.methods)

    @property
    def objects(self) -> Objects:
        """How bodies of ``kind`` are read and completed."""
        return objects_of(f"{self.module}:{self.kind}")

    @property
    def type(self) -> StructType:
        return objects_of(f"{self.module}:{self.kind}").type


class Resource(Struct, frozen=True, kw_only=True):
    """One served version of one resource.

    Versions of a resource that share a storage have equal ``storage_group``, ``storage_resource`` and
    ``storage_version``: autoscaling v1 and v2, and core and events.k8s.io Events.
    """

    group: str
    version: str
    kind: str
    plural: str
    singular: str
    list_kind: str
    namespaced: bool
    verbs: tuple[str, ...]
    """Sorted by name, as discovery gives them."""
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    subresources: tuple[Subresource, ...] = ()
    """Sorted by name."""
    selectable_fields: tuple[SelectableField, ...] = ()
    """Labels that a fieldSelector may name beyond metadata.name and metadata.namespace."""
    field_error: str = ""
    """The message for any other label, with ``{label}``; empty for kinds that have no labels of this sort."""
    generation: bool = False
    """Whether ``metadata.generation`` starts at 1 and grows with each change outside of status."""
    created_by_update: bool = False
    """Whether a PUT to a name that does not exist creates the object."""
    needs_version: bool = False
    """Whether an update must name the resourceVersion that it replaces."""
    garbage_collection: GarbageCollection = "DeleteDependents"
    """What a DELETE without a propagationPolicy does to dependents. "Unsupported" sets no finalizers for it."""
    ttl: int = 0
    """Seconds until an object expires after its last write; 0 is forever."""
    indexed_fields: tuple[str, ...] = ()
    """Selectable fields that the watch cache has an index of (upstream's trigger and indexer functions)."""
    returns_deleted: bool = False
    """Whether a completed DELETE answers with the object instead of a Status."""
    stored: bool = True
    """False for resources that are only computed or created: reviews, bindings, componentstatuses."""
    deprecation: str = ""
    """The warning in every answer of a deprecated resource: since when, and what to use instead."""
    storage_group: str
    storage_version: str
    storage_prefix: str
    """Below ``/registry/``, without slashes at its ends: ``pods``, ``services/specs``."""
    type_reference: str
    """``module:Name`` of the Struct."""

    @property
    def api_version(self) -> str:
        """``v1``, ``apps/v1``."""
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
        """``pods``, ``deployments.apps``: how error messages name the resource."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def storage_gvk(self) -> tuple[str, str, str]:
        return (self.storage_group, self.storage_version, self.kind)

    @property
    def storage_version_hash(self) -> str:
        """The discovery field: 8 bytes of the SHA-256 of the storage version's kind; empty if not stored."""
        return hash_of_kind(*self.storage_gvk) if self.stored else ""

    @property
    def announced_verbs(self) -> tuple[str, ...]:
        """The verbs that discovery names. A few more can still be served."""
        return self.verbs

    @property
    def is_custom(self) -> bool:
        """Whether a definition of the cluster has added the resource."""
        return not self.type_reference

    @property
    def objects(self) -> Objects:
        """How objects of the kind are read, completed and patched. The first use imports their Struct.

        Rows of custom resources override this.
        """
        return objects_of(self.type_reference)

    @property
    def type(self) -> StructType:
        return objects_of(self.type_reference).type

    @property
    def printer(self) -> "Printer":
        """The columns of ``kubectl get``. Rows of custom resources override this."""
        from kube.api.printers.registry import printer_for  # noqa: PLC0415  # types, which the table alone never needs

        return printer_for(self.group, self.kind)

    @property
    def fingerprint(self) -> bytes:
        """Changes when documents about the resource do."""
        return json.encode(self)

    def published_schema(self, _: "SchemaBuilder") -> dict[str, Any]:
        """The schema of a custom resource as OpenAPI shows it. Built-in kinds are in the field table."""
        return {"type": "object", "x-kubernetes-preserve-unknown-fields": True}

    def subresource(self, name: str) -> Subresource | None:
        for subresource in self.subresources:
            if subresource.name == name:
                return subresource
        return None

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """The URL path of an object or collection; without a namespace that of the cluster-wide collection."""
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        scope = f"/namespaces/{namespace}" if self.namespaced and namespace else ""
        parts = [root, scope, "/", self.plural]
        if name:
            parts += ["/", name]
        if subresource:
            parts += ["/", subresource]
        return "".join(parts)

    def prefix(self) -> str:
        """The store's key prefix of all objects; ends in a slash."""
        return f"/registry/{self.storage_prefix}/"

    def accepts_field_label(self, label: str) -> bool:
        if label == "metadata.name" or any(field.label == label for field in self.selectable_fields):
            return True
        return label == "metadata.namespace" and (self.namespaced or not self.field_error)

    def unknown_field_label(self, label: str) -> str:
        """The message about a label that :meth:`accepts_field_label` refuses."""
        if self.field_error:
            return self.field_error.format(label=label)
        return f'"{label}" is not a known field selector: only "metadata.name", "metadata.namespace"'
