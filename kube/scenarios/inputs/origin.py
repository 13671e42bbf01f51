"""The cluster that a scenario starts from: a snapshot and its decoded objects."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.apiextensions.served_resources import iter_served_custom_resources
from kube.api.resources import Resource, ResourceTable, build_builtin_resource_table
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.serializer import DecodeError
from kube.apimachinery.time import to_seconds
from kube.apiserver.storage.codec import Codec
from kube.kubelet.config import KubeletConfig
from kube.scenarios.inputs.siblings import Siblings
from kube.scenarios.names import format_reference
from kube.snapshots.marks import STAND_IN
from kube.snapshots.snapshot import Snapshot
from kube.store.kv import KeyValue

_AUTOSCALERS_DISABLED_PREFIX: Final = "Switched off these autoscalers"
"""Importing a cluster dump adds a note that starts like this. Scenarios hide the note, because they enable
the autoscalers again.
"""


class SourceCluster(Struct, frozen=True, kw_only=True):
    snapshot: Snapshot
    stored: dict[bytes, Any]
    """The decoded objects, keyed by their store key."""
    notes: tuple[str, ...]
    siblings: Siblings
    present_kinds: frozenset[type]
    """The kinds that have objects other than stand-ins."""
    min_replicas: dict[str, int]
    """The minimum of each autoscaled workload. It stays known when a scenario leaves the autoscaler out."""

    @classmethod
    def from_snapshot(cls, snapshot: Snapshot) -> SourceCluster:
        table, keys = build_builtin_resource_table(), snapshot.contents.keys
        stored = dict(_decode_stored_objects(keys, table.list_storage_version_resources()))
        stored.update(_decode_stored_objects(keys, register_crd_resources(table, stored.values())))
        notes = [note for note in snapshot.notes if not note.startswith(_AUTOSCALERS_DISABLED_PREFIX)]
        present = frozenset(type(obj) for obj in stored.values() if STAND_IN not in obj.metadata.annotations)
        return cls(
            snapshot=snapshot,
            stored=stored,
            notes=tuple(notes),
            siblings=Siblings(stored.values()),
            present_kinds=present,
            min_replicas=find_min_replicas(stored.values()),
        )

    def objects_of_kind[T](self, kind: type[T]) -> list[T]:
        return [obj for obj in self.stored.values() if type(obj) is kind]

    @property
    def is_dump(self) -> bool:
        return not self.snapshot.time

    @property
    def listed_kinds(self) -> tuple[str, ...]:
        return self.snapshot.contents.gaps.listed_kinds

    def may_lack(self, kind: type) -> bool:
        """Returns whether the dump has no object of the kind, and does not say that the cluster has none."""
        return self.is_dump and kind.__name__ not in self.listed_kinds and kind not in self.present_kinds

    @property
    def only_namespaces(self) -> tuple[str, ...]:
        return self.snapshot.contents.gaps.only_namespaces

    @property
    def unread(self) -> tuple[str, ...]:
        return self.snapshot.contents.gaps.unread

    @property
    def kubelet_configs(self) -> tuple[KubeletConfig, ...]:
        """The kubelet configurations of the running nodes."""
        return self.snapshot.contents.nodes

    @property
    def time(self) -> float:
        """The time at which the snapshot was taken. For a dump, this is one second after its latest timestamp."""
        stamps = [obj.metadata.creation_timestamp for obj in self.stored.values()]
        stamps += [
            each.last_heartbeat_time for node in self.objects_of_kind(Node) for each in node.status.conditions
        ]
        stamps += [
            each.last_transition_time for pod in self.objects_of_kind(Pod) for each in pod.status.conditions
        ]
        latest = max(filter(None, stamps), default=None)
        return self.snapshot.time or (0.0 if latest is None else to_seconds(latest) + 1)

    def without_objects(self, unwanted: Callable[[Any], bool]) -> SourceCluster:
        stored = {key: obj for key, obj in self.stored.items() if not unwanted(obj)}
        contents = self.snapshot.contents
        keys = tuple(kv for kv in contents.keys if kv.key in stored or kv.key not in self.stored)
        return replace(self, snapshot=Snapshot(replace(contents, keys=keys)), stored=stored)


def find_min_replicas(objects: Iterable[Any]) -> dict[str, int]:
    """Maps the target of each HorizontalPodAutoscaler, of any version, to its ``minReplicas``."""
    found = {}
    for obj in objects:
        if obj.kind == "HorizontalPodAutoscaler" and obj.api_version.startswith("autoscaling/"):
            target = obj.spec.scale_target_ref
            found[format_reference(obj.metadata.namespace, target.kind, target.name)] = (
                obj.spec.min_replicas or 1
            )
    return found


def register_crd_resources(table: ResourceTable, objects: Iterable[Any]) -> list[Resource]:
    """Adds the resources defined by any CRDs among the objects to the table, and returns those resources."""
    added: list[Resource] = []
    for crd in objects:
        if isinstance(crd, CustomResourceDefinition):
            accepted = replace(crd, status=replace(crd.status, accepted_names=crd.spec.names))
            for resource in iter_served_custom_resources(accepted):
                if (
                    resource.gvr not in table
                    and table.by_api_version(resource.api_version, resource.kind) is None
                ):
                    table.add(resource)
                    added.append(resource)
    return added


def _decode_stored_objects(
    keys: Iterable[KeyValue], resources: Iterable[Resource]
) -> Iterator[tuple[bytes, Any]]:
    """Yields (key, object) for the given resources. Values that can't be decoded are skipped; the cluster
    reports them later.
    """
    codecs = {resource.prefix().encode(): resource for resource in resources if resource.plural != "events"}
    for kv in keys:
        parts = kv.key.split(b"/")
        if resource := codecs.get(b"/".join([*parts[:4], b""])) or codecs.get(b"/".join([*parts[:3], b""])):
            with suppress(DecodeError):
                yield kv.key, Codec(resource.objects).decode(kv.value)[0]
