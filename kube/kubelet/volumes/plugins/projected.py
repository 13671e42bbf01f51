"""The volume types configMap, secret, downwardAPI and projected, whose files the manager keeps up to date.

Semantics: pkg/volume/{configmap,secret,projected,downwardapi}.
"""

from math import inf
from typing import Final

from kube.api.types.core_v1 import ConfigMap, Secret, Volume, VolumeProjection
from kube.apimachinery.time import to_seconds
from kube.client.pod_token import request_pod_token
from kube.client.typed import TypedClient
from kube.kubelet.containers.downward import PodRuntimeInfo
from kube.kubelet.containers.security_context import uid_shared_by_all_containers
from kube.kubelet.objects.data import read_config_map_or_secret_data
from kube.kubelet.objects.manager import ReferencedObjectReader
from kube.kubelet.volumes.atomic_writer import FileProjection, Files
from kube.kubelet.volumes.files import DEFAULT_MODE, build_downward_api_files, map_keys_to_volume_files
from kube.kubelet.volumes.pod_certificates import PodCertificateManager
from kube.kubelet.volumes.trust_bundles import BUNDLE_LIFETIME, get_trust_anchors

_OWNER_ONLY_FILE_MODE: Final = 0o600


def has_projected_files(volume: Volume) -> bool:
    sources = volume.config_map, volume.secret, volume.downward_api, volume.projected
    return any(each is not None for each in sources)


class ProjectedVolumeBuilder:
    def __init__(self, client: TypedClient, reader: ReferencedObjectReader) -> None:
        self._client = client
        self._reader = reader
        self._certificates = PodCertificateManager(client, reader.clock.now)

    async def build_files(self, volume: Volume, facts: PodRuntimeInfo) -> tuple[Files, float]:
        """Returns the volume's files, and the wall time at which its earliest token expires.

        Raises ApiError, and ValueError for a field that does not exist.
        """
        if (config := volume.config_map) is not None:
            data = await read_config_map_or_secret_data(self._reader, ConfigMap, config.name, facts.pod)
            return map_keys_to_volume_files(data, config.items, config.default_mode), inf
        if (secret := volume.secret) is not None:
            data = await read_config_map_or_secret_data(self._reader, Secret, secret.secret_name, facts.pod)
            return map_keys_to_volume_files(data, secret.items, secret.default_mode), inf
        if (downward := volume.downward_api) is not None:
            return build_downward_api_files(downward.items, facts, downward.default_mode), inf
        assert volume.projected is not None
        files: Files = {}
        expires = inf
        for index, source in enumerate(volume.projected.sources):
            place = volume.name, index
            added, until = await self._build_files_for_projection(
                source, volume.projected.default_mode, facts, place
            )
            files |= added
            expires = min(expires, until)
        return files, expires

    def forget_pod(self, uid: str) -> None:
        """Drops the certificates of a pod that was removed."""
        self._certificates.forget_pod(uid)

    async def _build_files_for_projection(
        self, source: VolumeProjection, mode: int | None, facts: PodRuntimeInfo, place: tuple[str, int]
    ) -> tuple[Files, float]:
        """Returns the files and expiry time of one projected source. ``place`` is the volume name and the
        source's index.
        """
        if source.config_map is not None:
            data = await read_config_map_or_secret_data(
                self._reader, ConfigMap, source.config_map.name, facts.pod
            )
            return map_keys_to_volume_files(data, source.config_map.items, mode), inf
        if source.secret is not None:
            data = await read_config_map_or_secret_data(self._reader, Secret, source.secret.name, facts.pod)
            return map_keys_to_volume_files(data, source.secret.items, mode), inf
        if source.downward_api is not None:
            return build_downward_api_files(source.downward_api.items, facts, mode), inf
        owner, context = uid_shared_by_all_containers(facts.pod), facts.pod.spec.security_context
        is_private = owner is not None or (context is not None and context.fs_group is not None)
        private = _OWNER_ONLY_FILE_MODE if is_private else DEFAULT_MODE if mode is None else mode
        if (bundle := source.cluster_trust_bundle) is not None:
            anchors = await get_trust_anchors(self._client, bundle)
            return {
                bundle.path: FileProjection(anchors, private, owner)
            }, self._reader.clock.now() + BUNDLE_LIFETIME
        if (wanted := source.pod_certificate) is not None:
            found, until = await self._certificates.get_credential(facts.pod, *place, wanted)
            contents = {
                wanted.credential_bundle_path: found.key + found.chain,
                wanted.key_path: found.key,
                wanted.certificate_chain_path: found.chain,
            }
            return {
                path: FileProjection(each, private, owner) for path, each in contents.items() if path
            }, until
        if source.service_account_token is None:
            return {}, inf
        token = await request_pod_token(self._client, facts.pod, source.service_account_token)
        file = FileProjection(token.token.encode(), private, owner)
        until = inf if token.expiration_timestamp is None else to_seconds(token.expiration_timestamp)
        return {source.service_account_token.path: file}, until
