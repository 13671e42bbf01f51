"""Pulls an image with the credentials that a pod has for its registry.

Semantics: ``PullImage`` of pkg/kubelet/kuberuntime, and ``getPullSecretsForPod`` of pkg/kubelet/kubelet_pods.go.
"""

from kube.api.helpers.images import parse_image_name
from kube.api.types.core_v1 import Pod, Secret
from kube.cri.images.keyring import KeyringError, credentials_from_secrets
from kube.cri.interface import Image, ImageSpec, RuntimeServiceError
from kube.kubelet import events
from kube.kubelet.node.state import NodeState
from kube.kubelet.objects.references import RequiredObjectReference


async def pull_with_secrets(node: NodeState, pod: Pod, spec: ImageSpec) -> Image:
    """Pulls an image, trying each of the pod's credentials until one works. Raises RuntimeServiceError or ApiError."""
    found, missing = [], []
    for wanted in pod.spec.image_pull_secrets:
        secret = await node.objects.reader.get(
            RequiredObjectReference(Secret, wanted.name), pod.metadata.namespace
        )
        if isinstance(secret, Secret):
            found.append(secret)
        else:
            missing.append(wanted.name)
    name = parse_image_name(spec.image)
    try:
        credentials = () if name is None else credentials_from_secrets(found, name.repository)
    except KeyringError as error:
        raise RuntimeServiceError(str(error)) from None
    errors = []
    for auth in credentials or (None,):
        try:
            return await node.images.pull_image(spec, auth)
        except RuntimeServiceError as error:
            errors.append(str(error))
    if missing:
        names = ", ".join(missing)
        node.record_warning(
            events.pod_reference(pod),
            events.FAILED_TO_GET_CREDENTIALS,
            f"Unable to retrieve some image pull secrets ({names}); attempting to pull the image may not succeed.",
        )
    raise RuntimeServiceError(errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]")
