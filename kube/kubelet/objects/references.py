"""Lists the objects that a pod's containers and volumes refer to, and formats the errors for missing objects.
Does no I/O.

Semantics: ``makeEnvironmentVariables`` of pkg/kubelet/kubelet_pods.go;
pkg/volume/{configmap,secret,projected}; ``createVolumeSpec`` of the volume manager. Here a PVC only has to
exist.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec

from kube.api.types.core_v1 import ConfigMap, Container, KeyToPath, PersistentVolumeClaim, Pod, Secret, Volume
from kube.kubelet.container import all_containers

ROOT_CA: Final = "kube-root-ca.crt"
"""The ConfigMap with the cluster's CA certificate, which the token volume of nearly every pod includes."""

Referable = ConfigMap | Secret | PersistentVolumeClaim


class RequiredObjectReference(msgspec.Struct, frozen=True):
    """A reference to an object in the pod's namespace and its required keys. If ``optional`` is true, the
    object and the keys may be missing.

    ``kind`` is one of the ``Referable`` types.
    """

    kind: type[Any]
    name: str
    keys: tuple[str, ...] = ()
    optional: bool = False


def env_references(container: Container) -> Iterator[RequiredObjectReference]:
    """Yields the objects that a container's environment refers to, in the order in which they are
    resolved.
    """
    for source in container.env_from:
        if source.config_map_ref is not None:
            yield RequiredObjectReference(
                ConfigMap, source.config_map_ref.name, (), bool(source.config_map_ref.optional)
            )
        elif source.secret_ref is not None:
            yield RequiredObjectReference(
                Secret, source.secret_ref.name, (), bool(source.secret_ref.optional)
            )
    for variable in container.env:
        value = variable.value_from
        if value is None or variable.value:
            continue
        if (entry := value.config_map_key_ref) is not None:
            yield RequiredObjectReference(ConfigMap, entry.name, (entry.key,), bool(entry.optional))
        elif (secret := value.secret_key_ref) is not None:
            yield RequiredObjectReference(Secret, secret.name, (secret.key,), bool(secret.optional))


def volume_references(volume: Volume) -> Iterator[RequiredObjectReference]:
    if volume.projected is not None:
        for source in volume.projected.sources:
            if (projected := source.config_map) is not None:
                yield RequiredObjectReference(
                    ConfigMap, projected.name, _key_to_path_keys(projected.items), bool(projected.optional)
                )
            elif (secret := source.secret) is not None:
                yield RequiredObjectReference(
                    Secret, secret.name, _key_to_path_keys(secret.items), bool(secret.optional)
                )
    elif (config := volume.config_map) is not None:
        yield RequiredObjectReference(
            ConfigMap, config.name, _key_to_path_keys(config.items), bool(config.optional)
        )
    elif (mounted := volume.secret) is not None:
        yield RequiredObjectReference(
            Secret, mounted.secret_name, _key_to_path_keys(mounted.items), bool(mounted.optional)
        )
    elif volume.persistent_volume_claim is not None:
        yield RequiredObjectReference(PersistentVolumeClaim, volume.persistent_volume_claim.claim_name)


def _key_to_path_keys(items: Sequence[KeyToPath]) -> tuple[str, ...]:
    return tuple(item.key for item in items) if items else ()


def is_volume_mounted(pod: Pod, volume: str) -> bool:
    """Returns whether any container mounts the volume. Unmounted volumes are not set up."""
    for container in all_containers(pod.spec):
        if any(mount.name == volume for mount in container.volume_mounts):
            return True
        if any(device.name == volume for device in container.volume_devices):
            return True
    return False


def find_missing_required_key(reference: RequiredObjectReference, found: Referable, *, binary: bool) -> str:
    """Returns the first required key that the object lacks, or an empty string. If ``binary`` is true, keys
    in binaryData count too.
    """
    if reference.optional or isinstance(found, PersistentVolumeClaim):
        return ""
    for key in reference.keys:
        if key not in found.data and not (
            binary and isinstance(found, ConfigMap) and key in found.binary_data
        ):
            return key
    return ""


def not_found_message(reference: RequiredObjectReference) -> str:
    return f'{reference.kind.__name__.lower()} "{reference.name}" not found'


def missing_env_key_message(reference: RequiredObjectReference, namespace: str, key: str) -> str:
    return f"couldn't find key {key} in {reference.kind.__name__} {namespace}/{reference.name}"


def missing_volume_key_message(reference: RequiredObjectReference, key: str) -> str:
    if reference.kind is ConfigMap:
        return f"configmap references non-existent config key: {key}"
    return f"references non-existent secret key: {key}"


def mount_failed_message(volume: str, faults: Sequence[str]) -> str:
    """Returns the FailedMount event message for a volume with missing sources."""
    distinct = tuple(dict.fromkeys(faults))
    text = distinct[0] if len(distinct) == 1 else f"[{', '.join(distinct)}]"
    return f'MountVolume.SetUp failed for volume "{volume}" : {text}'


def missing_pvc_message(volume: str, namespace: str, claim: str) -> str:
    """Returns the FailedMount event message for a volume whose PVC is missing."""
    return (
        f"Unable to attach or mount volumes: unmounted volumes=[{volume}], unattached volumes=[], "
        f"failed to process volumes=[{volume}]: error processing PVC {namespace}/{claim}: "
        f'failed to fetch PVC from API server: persistentvolumeclaims "{claim}" not found'
    )
