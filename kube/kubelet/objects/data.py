"""Reads the data of a ConfigMap or Secret for environment variables and volumes."""

from collections.abc import Mapping

from kube.api.types.core_v1 import ConfigMap, Pod, Secret
from kube.kubelet.objects.manager import ReferencedObjectReader
from kube.kubelet.objects.references import RequiredObjectReference


async def read_config_map_or_secret_data(
    reader: ReferencedObjectReader, kind: type[ConfigMap | Secret], name: str, pod: Pod
) -> Mapping[str, bytes]:
    """Returns the object's data, or an empty mapping if the object is missing (it may be optional). Raises ApiError."""
    found = await reader.get(RequiredObjectReference(kind, name), pod.metadata.namespace)
    if isinstance(found, ConfigMap):
        return {**{key: value.encode() for key, value in found.data.items()}, **found.binary_data}
    return found.data if isinstance(found, Secret) else {}


async def read_string_data(
    reader: ReferencedObjectReader, kind: type[ConfigMap | Secret], name: str, pod: Pod
) -> Mapping[str, str]:
    """Returns the object's data as strings, without a ConfigMap's binaryData. A missing object gives an empty
    mapping. Raises ApiError.
    """
    found = await reader.get(RequiredObjectReference(kind, name), pod.metadata.namespace)
    if isinstance(found, Secret):
        return {key: value.decode("utf-8", "surrogateescape") for key, value in found.data.items()}
    return found.data if isinstance(found, ConfigMap) else {}
