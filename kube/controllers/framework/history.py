"""Stores the history of a pod template as ControllerRevisions. Modelled on pkg/controller/history and
pkg/controller/daemon/update.go.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.api.defaults.pod import default_pod_template_spec
from kube.api.types.apps_v1 import ControllerRevision
from kube.api.types.core_v1 import PodTemplateSpec
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, is_already_exists
from kube.apimachinery.meta.accessor import controller_of, is_controlled_by, owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.cache import memoize, memoize_recent_calls
from kube.client.cache.lister import Lister
from kube.client.typed import TypedClient
from kube.controllers.framework.dependents import OwnerKeyMapper
from kube.controllers.framework.interface import InvalidObjectError, Keys
from kube.controllers.framework.ownership import ControllerRefManager, parse_owner_selector
from kube.controllers.framework.template_hash import template_hash

HASH_LABEL: Final = "controller-revision-hash"
"""The label that holds the revision hash on pods and on a DaemonSet's ControllerRevisions."""
_MALFORMED_PATCH_ERRORS: Final = (LookupError, TypeError, msgspec.DecodeError, serializer.DecodeError)


def build_template_restore_patch(owner: Any) -> bytes:
    """Returns the strategic merge patch that restores the owner's current template."""
    return _encode_restore_patch(owner.spec.template)


@memoize_recent_calls
def _encode_restore_patch(template: PodTemplateSpec) -> bytes:
    fields: dict[str, Any] = msgspec.json.decode(serializer.encode(template))
    return serializer.encode({"spec": {"template": {**fields, "$patch": "replace"}}})


def decode_template(revision: ControllerRevision) -> PodTemplateSpec:
    """Decodes a revision's pod template. Raises InvalidObjectError if it is missing or malformed, which the
    API server does not check.
    """
    try:
        return _decode_template_from_patch(bytes(revision.data))
    except _MALFORMED_PATCH_ERRORS:
        raise InvalidObjectError(f"ControllerRevision {revision.metadata.name} has no pod template") from None


@memoize(256)
def _decode_template_from_patch(patch: bytes) -> PodTemplateSpec:
    template = msgspec.json.decode(patch)["spec"]["template"]
    return serializer.decode(PodTemplateSpec, msgspec.json.encode(template))


@memoize(256)
def _decode_template_with_defaults(patch: bytes) -> PodTemplateSpec:
    """The result is cached, because each reconcile reads all revisions of its object."""
    return default_pod_template_spec(_decode_template_from_patch(patch))


def matches_owner_template(revision: ControllerRevision, owner: Any, patch: bytes) -> bool:
    """Returns whether the revision holds the owner's current template. ``patch`` is the result of
    ``build_template_restore_patch(owner)``.

    If the bytes differ, the decoded templates are compared. Another release may have encoded the same
    template differently.
    """
    if bytes(revision.data) == patch:
        return True
    try:
        restored = _decode_template_with_defaults(bytes(revision.data))
    except _MALFORMED_PATCH_ERRORS:
        return False
    return bool(restored == owner.spec.template)


def new_revision(owner: Any, patch: bytes, number: int, hash_label: str = HASH_LABEL) -> ControllerRevision:
    spec, collisions = owner.spec, owner.status.collision_count
    # Hash a collisionCount of None as 0. A StatefulSet's first status update changes it from None to 0, and
    # that must not change the hash.
    if owner.kind == "StatefulSet":
        collisions = collisions or 0
    name = template_hash(spec.template, collisions)
    return ControllerRevision(
        metadata=ObjectMeta(
            name=f"{owner.metadata.name}-{name}",
            namespace=owner.metadata.namespace,
            labels={**spec.template.metadata.labels, hash_label: name},
            annotations=owner.metadata.annotations,
            owner_references=(owner_reference(owner),),
        ),
        data=msgspec.Raw(patch),
        revision=number,
    )


def bump_revision_number(revision: ControllerRevision, number: int) -> ControllerRevision:
    return revision if revision.revision >= number else replace(revision, revision=number)


def get_history_limit(owner: Any) -> int:
    limit: int | None = owner.spec.revision_history_limit
    return 10 if limit is None else limit


def find_revisions_to_delete(
    owner: Any, old: Sequence[ControllerRevision], hashes: Iterable[str]
) -> list[ControllerRevision]:
    """Returns the revisions beyond the history limit, oldest first. Revisions with one of the ``hashes`` are kept."""
    excess = len(old) - get_history_limit(owner)
    if excess <= 0:
        return []
    live = set(hashes)
    dead = [each for each in old if each.metadata.labels.get(HASH_LABEL) not in live]
    return sorted(dead, key=lambda each: each.revision)[:excess]


def make_revision_event_handler(observe: OwnerKeyMapper[Any]) -> Keys[ControllerRevision]:
    """Returns a ``Watch.keys`` function for ControllerRevisions. It requeues the owner only when a revision
    is deleted or orphaned.
    """

    def keys_for_revision(old: ControllerRevision | None, new: ControllerRevision | None) -> Iterable[str]:
        return () if new is not None and controller_of(new.metadata) is not None else observe(old, new)

    return keys_for_revision


class RevisionHistory(msgspec.Struct, frozen=True):
    """Manages the ControllerRevisions of all owners of one kind."""

    client: TypedClient
    refs: ControllerRefManager
    revisions: Lister[ControllerRevision]
    hash_label: str = HASH_LABEL

    async def sync_revisions(
        self, owner: Any
    ) -> tuple[ControllerRevision, list[ControllerRevision], list[ControllerRevision]]:
        """Returns the current revision (created if necessary), its duplicates, and the older revisions."""
        patch = build_template_restore_patch(owner)
        known = await self.refs.claim(owner, parse_owner_selector(owner), self.revisions, ControllerRevision)
        same: list[ControllerRevision] = []
        old: list[ControllerRevision] = []
        for each in known:
            (same if matches_owner_template(each, owner, patch) else old).append(each)
        number = max((each.revision for each in old), default=0) + 1
        if not same:
            return await self._create_controller_revision(owner, patch, number), [], old
        current, *surplus = sorted(same, key=lambda each: -each.revision)
        if (wanted := bump_revision_number(current, number)) is not current:
            current = await self.client.update(wanted)
        return current, surplus, old

    async def _create_controller_revision(self, owner: Any, patch: bytes, number: int) -> ControllerRevision:
        """Creates a revision. On a hash collision, increments the owner's collisionCount so that the next
        attempt uses another name.
        """
        wanted = new_revision(owner, patch, number, self.hash_label)
        try:
            return await self.client.create(wanted)
        except ApiError as error:
            if not is_already_exists(error):
                raise
            found = await self.client.get(
                ControllerRevision, wanted.metadata.name, namespace=wanted.metadata.namespace
            )
            if is_controlled_by(found, owner) and matches_owner_template(found, owner, patch):
                return found
            count = (owner.status.collision_count or 0) + 1
            await self.client.update_status(
                replace(owner, status=replace(owner.status, collision_count=count))
            )
            raise
