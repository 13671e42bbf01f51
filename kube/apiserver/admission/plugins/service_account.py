"""ServiceAccount: every pod gets a service account, and a volume with its token.

Source of the semantics: plugin/pkg/admission/serviceaccount; the page "Configure Service Accounts for Pods";
KEP-1205 (bound tokens).
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import MIRROR_POD_ANNOTATION
from kube.api.helpers.references import pod_secret_names
from kube.api.types import core_v1 as v1
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import (
    CREATE,
    MAIN_RESOURCE_ONLY,
    PODS,
    CachedObjectReader,
    Stores,
    forbidden_error,
)
from kube.apiserver.authentication.service_account_claims import POD_TOKEN_SECONDS
from kube.base.cache import memoize_recent_calls
from kube.base.chance import SeededRandom
from kube.base.clock import Clock

DEFAULT_NAME: Final = "default"
MOUNT_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
VOLUME_PREFIX: Final = "kube-api-access-"

_DEFAULT_ACCOUNT_ATTEMPTS: Final = 10
"""The number of attempts to find a namespace's default ServiceAccount, which may not have been created
yet.
"""
_RETRY_DELAY_RANGE: Final = (0.1, 0.2)

_TOKEN_VOLUME_SOURCE: Final = v1.ProjectedVolumeSource(
    sources=(
        v1.VolumeProjection(
            service_account_token=v1.ServiceAccountTokenProjection(
                expiration_seconds=POD_TOKEN_SECONDS, path="token"
            )
        ),
        v1.VolumeProjection(
            config_map=v1.ConfigMapProjection(
                name="kube-root-ca.crt", items=(v1.KeyToPath(key="ca.crt", path="ca.crt"),)
            )
        ),
        v1.VolumeProjection(
            downward_api=v1.DownwardAPIProjection(
                items=(
                    v1.DownwardAPIVolumeFile(
                        path="namespace",
                        field_ref=v1.ObjectFieldSelector(api_version="v1", field_path="metadata.namespace"),
                    ),
                )
            )
        ),
    ),
    default_mode=0o644,
)


class ServiceAccountAdmission:
    name = "ServiceAccount"
    operations = CREATE
    resources = PODS
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, stores: Stores, clock: Clock, rng: SeededRandom) -> None:
        self._accounts = CachedObjectReader(stores["", "serviceaccounts"])
        self._clock = clock
        self._rng = rng
        self._completed = memoize_recent_calls(self._apply_service_account)
        """A cached version of ``_apply_service_account``."""

    async def admit(self, ctx: AdmissionContext) -> v1.Pod:
        pod: v1.Pod = ctx.object
        spec = pod.spec
        if MIRROR_POD_ANNOTATION in pod.metadata.annotations:
            if why := _mirror_pod_error(spec):
                raise forbidden_error(ctx, why)
            return pod
        name = spec.service_account_name or DEFAULT_NAME
        account = await self._accounts.get(ctx.namespace, name) or await self._wait_for_service_account(
            ctx, name
        )
        # Pods from one template share the cached spec, including the token volume's random name.
        return replace(pod, spec=self._completed(spec, account))

    def _apply_service_account(self, spec: v1.PodSpec, account: v1.ServiceAccount) -> v1.PodSpec:
        changes: dict[str, Any] = {}
        if not spec.service_account_name:
            changes["service_account_name"] = changes["service_account"] = account.metadata.name
        if _should_automount_token(spec, account):
            changes |= _spec_changes_to_mount_token(spec, self._rng)
        if not spec.image_pull_secrets and account.image_pull_secrets:
            changes["image_pull_secrets"] = account.image_pull_secrets
        return replace(spec, **changes) if changes else spec

    async def _wait_for_service_account(self, ctx: AdmissionContext, name: str) -> v1.ServiceAccount:
        """Reads the ServiceAccount from the store. The ``default`` account may not have been created yet, so
        its lookup is retried. Raises ApiError (403) if the account is not found.
        """
        namespace = ctx.namespace
        attempts = _DEFAULT_ACCOUNT_ATTEMPTS if name == DEFAULT_NAME else 1
        for attempt in range(attempts):
            if attempt:
                await self._clock.sleep(self._rng.uniform(*_RETRY_DELAY_RANGE))
            found: v1.ServiceAccount | None = await self._accounts.get_live(namespace, name)
            if found is not None:
                return found
        why = f'error looking up service account {namespace}/{name}: serviceaccount "{name}" not found'
        raise forbidden_error(ctx, why)


def _mirror_pod_error(spec: v1.PodSpec) -> str:
    if spec.service_account_name:
        return "a mirror pod may not reference service accounts"
    if any(pod_secret_names(v1.Pod(spec=spec))):
        return "a mirror pod may not reference secrets"
    for volume in spec.volumes:
        if volume.projected is not None and any(
            source.service_account_token is not None for source in volume.projected.sources
        ):
            return "a mirror pod may not use ServiceAccountToken volume projections"
    return ""


def _should_automount_token(spec: v1.PodSpec, account: v1.ServiceAccount) -> bool:
    """Returns whether to mount the token. The pod's setting takes precedence over the ServiceAccount's."""
    if spec.automount_service_account_token is not None:
        return spec.automount_service_account_token
    return account.automount_service_account_token is not False


def _spec_changes_to_mount_token(spec: v1.PodSpec, rng: SeededRandom) -> dict[str, Any]:
    """Returns the spec changes that mount the token in every container that has no mount at that path."""
    existing = next((volume.name for volume in spec.volumes if volume.name.startswith(VOLUME_PREFIX)), "")
    mount = v1.VolumeMount(
        name=existing or VOLUME_PREFIX + rng.suffix(), read_only=True, mount_path=MOUNT_PATH
    )
    changes: dict[str, Any] = {}
    for field in ("init_containers", "containers"):
        before: tuple[v1.Container, ...] = getattr(spec, field)
        after = tuple(_add_token_mount(container, mount) for container in before)
        if any(new is not old for new, old in zip(after, before, strict=True)):
            changes[field] = after
    if changes and not existing:
        changes["volumes"] = (*spec.volumes, v1.Volume(name=mount.name, projected=_TOKEN_VOLUME_SOURCE))
    return changes


def _add_token_mount(container: v1.Container, mount: v1.VolumeMount) -> v1.Container:
    for each in container.volume_mounts:
        if each.mount_path == MOUNT_PATH:
            return container
    return replace(container, volume_mounts=(*container.volume_mounts, mount))
