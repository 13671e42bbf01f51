"""Creates pods' ResourceClaims from templates, and deallocates devices that no pod uses any more.

Modelled on pkg/controller/resourceclaim.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.device_claims import (
    FINALIZER,
    MAX_CONSUMERS,
    ResourceClaimUnavailableError,
    consumer_reference,
    is_claim_shared_by_pod_group,
    is_pod_group_consumer,
    is_reserved_for,
    require_claim_owned_by_consumer,
    resolve_resource_claim_name,
)
from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.resource_names import EXTENDED_RESOURCE_CLAIM_ANNOTATION
from kube.api.types.core_v1 import Pod, PodResourceClaim
from kube.api.types.resource_v1 import ResourceClaim, ResourceClaimConsumerReference, ResourceClaimTemplate
from kube.api.types.scheduling_v1beta1 import PodGroup, PodGroupResourceClaim
from kube.apimachinery.errors import ApiError, ignoring_errors, is_not_found
from kube.apimachinery.meta.accessor import controller_of, owner_reference, with_metadata
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.cache.lister import Lister
from kube.client.events import WARNING
from kube.client.keys import meta_namespace_key
from kube.client.workqueue import NotYetError
from kube.controllers.framework.device_users import BY_DEVICE_CLAIM, INDEX, resource_claim_keys
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key
from kube.controllers.framework.metrics import ControllerMetrics

POD_CLAIM_NAME_ANNOTATION: Final = "resource.kubernetes.io/pod-claim-name"
"""An annotation on generated ResourceClaims. Its value is the name of the entry in the pod's
``resourceClaims``.
"""
MAX_GENERATE_NAME_LENGTH: Final = 57
"""The maximum length of a ResourceClaim's generateName."""

_POD_KEY_PREFIX: Final = "pod:"
"""The work queue key prefix for pods."""
BY_TEMPLATE: Final = "resourceclaim/template"
BY_OWNER: Final = "resourceclaim/owner"


def _index_pod_by_template(pod: Pod) -> Iterable[str]:
    names = {claim.resource_claim_template_name for claim in pod.spec.resource_claims}
    return {f"{pod.metadata.namespace}/{name}" for name in names if name}


def index_by_owner_uid(claim: ResourceClaim) -> tuple[str, ...]:
    """Indexes a ResourceClaim by the UID of the Pod or PodGroup that it was generated for."""
    owner = controller_of(claim.metadata)
    return (owner.uid,) if owner is not None and owner.kind in ("Pod", "PodGroup") else ()


def _admin_access_metric_label(claim: ResourceClaim) -> str:
    requests = (each.exactly for each in claim.spec.devices.requests)
    return str(any(each is not None and bool(each.admin_access) for each in requests)).lower()


def _metric_labels(claim: ResourceClaim) -> tuple[str, str, str]:
    """Returns the ``allocated``, ``admin_access`` and ``source`` metric labels for a ResourceClaim."""
    annotations, source = claim.metadata.annotations, ""
    if annotations.get(EXTENDED_RESOURCE_CLAIM_ANNOTATION) == "true":
        source = "extended_resource"
    elif annotations.get(POD_CLAIM_NAME_ANNOTATION):
        source = "resource_claim_template"
    return str(claim.status.allocation is not None).lower(), _admin_access_metric_label(claim), source


def _is_pod_terminal_or_never_runs(pod: Pod) -> bool:
    """Returns whether the pod has terminated or will never run."""
    return is_pod_terminal(pod) or (pod.metadata.deletion_timestamp is not None and not pod.spec.node_name)


class ResourceClaimController:
    """Creates and releases ResourceClaims. Work queue keys are either a ResourceClaim's ``namespace/name`` or
    a pod's ``pod:namespace/name``.
    """

    name = "resourceclaim"
    workers = 10

    def __init__(self, environment: Environment) -> None:
        lister = environment.listers.lister
        self._client = environment.client
        self._recorder = environment.recorder
        self._pods: Lister[Pod] = lister(Pod)
        self._claims: Lister[ResourceClaim] = lister(ResourceClaim)
        self._templates: Lister[ResourceClaimTemplate] = lister(ResourceClaimTemplate)
        self._meter = ControllerMetrics(environment.metrics, "resourceclaim_controller")
        environment.metrics.register_callback(
            "resourceclaim_controller_resource_claims",
            "ResourceClaims, by where they come from.",
            lambda: list(Counter(map(_metric_labels, self._claims)).items()),
            labels=("allocated", "admin_access", "source"),
        )

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Pod, self._queue_keys_for_pod_change, {**INDEX, BY_TEMPLATE: _index_pod_by_template}),
            Watch(ResourceClaim, self._queue_keys_for_claim_change, {BY_OWNER: index_by_owner_uid}),
            Watch(ResourceClaimTemplate, self._queue_keys_for_new_claim_template),
        )

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        pod = old if new is None else new
        assert pod is not None
        if not pod.spec.resource_claims and pod.status.extended_resource_claim_status is None:
            return ()
        if new is None or _is_pod_terminal_or_never_runs(new):
            return resource_claim_keys(pod)
        return (f"{_POD_KEY_PREFIX}{meta_namespace_key(new)}",)

    def _queue_keys_for_claim_change(
        self, old: ResourceClaim | None, new: ResourceClaim | None
    ) -> Iterable[str]:
        (key,) = own_key(old, new)
        pods = [
            f"{_POD_KEY_PREFIX}{meta_namespace_key(pod)}" for pod in self._pods.by_index(BY_DEVICE_CLAIM, key)
        ]
        return pods if new is None else [key, *pods]

    def _queue_keys_for_new_claim_template(
        self, old: ResourceClaimTemplate | None, new: ResourceClaimTemplate | None
    ) -> Iterable[str]:
        if old is not None or new is None:
            return ()
        pods = self._pods.by_index(BY_TEMPLATE, meta_namespace_key(new))
        return [f"{_POD_KEY_PREFIX}{meta_namespace_key(pod)}" for pod in pods]

    async def reconcile(self, key: str) -> Result:
        if key.startswith(_POD_KEY_PREFIX):
            pod = self._pods.get_by_key(key.removeprefix(_POD_KEY_PREFIX))
            if pod is not None and pod.metadata.deletion_timestamp is None and not is_pod_terminal(pod):
                await self._sync_pod(pod)
        elif (claim := self._claims.get_by_key(key)) is not None:
            await self._sync_claim(claim)
        return Result()

    # Creating and reserving ResourceClaims

    async def _sync_pod(self, pod: Pod) -> None:
        made: dict[str, str] = {}
        group = await self._get_pod_group(pod)
        for each in pod.spec.resource_claims:
            if group is not None and is_claim_shared_by_pod_group(group, each):
                continue  # the podgroup-claims controller creates this ResourceClaim
            claim = await self._ensure_claim(pod, each)
            if claim is not None:
                made[each.name] = claim.metadata.name
        if made:
            await self._patch_claim_statuses(pod, made)
        # The scheduler normally reserves the claims, but a pod created with a nodeName bypasses it.
        if pod.spec.node_name:
            await self._reserve_claims(pod, group)

    async def _patch_claim_statuses(self, user: Pod | PodGroup, names: dict[str, str]) -> None:
        statuses = [{"name": name, "resourceClaimName": claim} for name, claim in names.items()]
        meta = user.metadata
        patch = {"metadata": {"uid": meta.uid}, "status": {"resourceClaimStatuses": statuses}}
        await self._client.patch(
            type(user), meta.name, patch, type="strategic", namespace=meta.namespace, subresource="status"
        )

    async def _get_pod_group(self, pod: Pod) -> PodGroup | None:
        """Returns the pod's PodGroup, or None if it has no group or no claims. Raises ApiError, or
        NotYetError if the group is missing.
        """
        group = pod.spec.scheduling_group
        if group is None or not group.pod_group_name or not pod.spec.resource_claims:
            return None
        try:
            return await self._client.get(PodGroup, group.pod_group_name, namespace=pod.metadata.namespace)
        except ApiError as error:
            if is_not_found(error):
                raise NotYetError(str(error)) from None
            raise

    async def _ensure_claim(
        self, user: Pod | PodGroup, each: PodResourceClaim | PodGroupResourceClaim
    ) -> ResourceClaim | None:
        """Finds or creates the ResourceClaim for a ``resourceClaims`` entry that refers to a template.
        Returns None if the status already names the ResourceClaim. On failure, records a warning event and
        raises ApiError or NotYetError.
        """
        try:
            return await self._find_or_create_claim(user, each)
        except (ApiError, NotYetError) as error:
            # Keep the space before the colon: upstream prints an empty claim name there.
            which = "create ResourceClaim : " if isinstance(error, ApiError) else ""
            text = f"{type(each).__name__} {each.name}: {which}{error}"
            self._recorder.event(user, WARNING, "FailedResourceClaimCreation", text)
            raise

    async def _find_or_create_claim(
        self, pod: Pod | PodGroup, each: PodResourceClaim | PodGroupResourceClaim
    ) -> ResourceClaim | None:
        template_name = each.resource_claim_template_name
        if template_name is None:
            return None
        namespace = pod.metadata.namespace
        with suppress(ResourceClaimUnavailableError):
            name = resolve_resource_claim_name(pod, each)
            claim = None if name is None else self._claims.get(namespace, name)
            if claim is not None:
                require_claim_owned_by_consumer(pod, claim)
            if name is None or claim is not None:
                return None
        for claim in self._claims.by_index(BY_OWNER, pod.metadata.uid):
            is_for_entry = claim.metadata.annotations.get(POD_CLAIM_NAME_ANNOTATION) == each.name
            if is_for_entry and claim.metadata.namespace == namespace:
                return claim
        template = self._templates.get(namespace, template_name)
        if template is None:
            missing = f'resourceclaimtemplate.resource.k8s.io "{template_name}" not found'
            raise NotYetError(f'resource claim template "{template_name}": {missing}')
        wanted = build_claim_from_template(pod, each.name, template)
        try:
            made = await self._client.create(wanted)
        except ApiError:
            self._meter.inc("creates_total", "failure", _admin_access_metric_label(wanted))
            raise
        self._meter.inc("creates_total", "success", _admin_access_metric_label(wanted))
        return made

    async def _reserve_claims(self, pod: Pod, group: PodGroup | None) -> None:
        for key in resource_claim_keys(pod):
            claim = self._claims.get_by_key(key)
            if (
                claim is not None
                and claim.status.allocation is not None
                and not is_reserved_for(claim, pod)
                and len(claim.status.reserved_for) < MAX_CONSUMERS
            ):
                user = consumer_reference(pod, group, claim)
                status = replace(claim.status, reserved_for=(*claim.status.reserved_for, user))
                await self._client.update_status(replace(claim, status=status))

    # Releasing unused ResourceClaims

    async def _sync_claim(self, claim: ResourceClaim) -> None:
        users = [user for user in claim.status.reserved_for if await self._is_active_consumer(claim, user)]
        has_lost_users = len(users) < len(claim.status.reserved_for)
        is_ours = FINALIZER in claim.metadata.finalizers
        is_unwanted = not users and (has_lost_users or claim.metadata.deletion_timestamp is not None)
        if has_lost_users or (is_ours and is_unwanted and claim.status.allocation is not None):
            allocation = None if is_ours and not users else claim.status.allocation
            status = replace(claim.status, reserved_for=tuple(users), allocation=allocation)
            if allocation is None:
                status = replace(status, devices=())
            claim = await self._client.update_status(replace(claim, status=status))
        if is_ours and is_unwanted and claim.status.allocation is None:
            finalizers = tuple(each for each in claim.metadata.finalizers if each != FINALIZER)
            claim = await self._client.update(with_metadata(claim, "finalizers", finalizers))
        if not users and claim.metadata.deletion_timestamp is None:
            await self._delete_generated_claim(claim)

    async def _is_active_consumer(self, claim: ResourceClaim, user: ResourceClaimConsumerReference) -> bool:
        """Returns whether a consumer that has reserved the ResourceClaim still uses it. A pod that is missing
        from the cache is looked up on the server. A consumer of an unknown kind counts as active.
        """
        namespace = claim.metadata.namespace
        with ignoring_errors(is_not_found):
            if is_pod_group_consumer(user):
                return (
                    await self._client.get(PodGroup, user.name, namespace=namespace)
                ).metadata.uid == user.uid
            if user.api_group or user.resource != "pods":
                return True
            pod = self._pods.get(namespace, user.name)
            pod = pod or await self._client.get(Pod, user.name, namespace=namespace)
            return pod.metadata.uid == user.uid and not _is_pod_terminal_or_never_runs(pod)
        return False

    async def _delete_generated_claim(self, claim: ResourceClaim) -> None:
        """Deletes the ResourceClaim if it was generated for a pod that has finished. The ResourceClaims of
        deleted pods are left to the garbage collector.
        """
        owner = controller_of(claim.metadata)
        pod = self._pods.get(claim.metadata.namespace, owner.name) if owner and owner.kind == "Pod" else None
        if (
            owner is not None
            and pod is not None
            and (pod.metadata.uid != owner.uid or _is_pod_terminal_or_never_runs(pod))
        ):
            await delete(self._client, claim)


def build_claim_from_template(
    pod: Pod | PodGroup, name: str, template: ResourceClaimTemplate
) -> ResourceClaim:
    """Builds the ResourceClaim for the entry ``name`` in the pod's ``resourceClaims``."""
    base = f"{pod.metadata.name}-{name}-"
    if len(base) > MAX_GENERATE_NAME_LENGTH:
        pod_length, name_length = (
            len(each) * MAX_GENERATE_NAME_LENGTH // len(base) for each in (pod.metadata.name, name)
        )
        base = f"{pod.metadata.name[:pod_length]}-{name[:name_length]}"
    given = template.spec.metadata
    metadata = ObjectMeta(
        generate_name=base,
        namespace=pod.metadata.namespace,
        labels=given.labels,
        annotations={**given.annotations, POD_CLAIM_NAME_ANNOTATION: name},
        owner_references=(owner_reference(pod, block_owner_deletion=False),),
    )
    return ResourceClaim(metadata=metadata, spec=template.spec.spec)
