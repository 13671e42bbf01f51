"""A missing pull secret matters only if the image can't be pulled without it."""

from types import SimpleNamespace

import pytest

from kube.api.types.core_v1 import LocalObjectReference, Pod, PodSpec
from kube.cri.interface import ImageSpec, RuntimeServiceError
from kube.kubelet.runtimes.image_pull import pull_with_secrets

POD = Pod(spec=PodSpec(image_pull_secrets=(LocalObjectReference(name="missing"),)))


class Node:
    """Stands for the state of a node whose cluster has no secrets."""

    def __init__(self):
        self.objects, self.images, self.reasons = SimpleNamespace(reader=self), self, []

    async def get(self, *_):
        return None

    async def pull_image(self, spec, _):
        if spec.image == "private":
            raise RuntimeServiceError("denied")
        return spec.image

    def record_warning(self, _, reason, __):
        self.reasons.append(reason)


async def test_a_missing_secret_is_reported_only_if_the_pull_fails():
    node = Node()
    assert await pull_with_secrets(node, POD, ImageSpec(image="public")) == "public"
    assert not node.reasons
    with pytest.raises(RuntimeServiceError, match="denied"):
        await pull_with_secrets(node, POD, ImageSpec(image="private"))
    assert node.reasons == ["FailedToRetrieveImagePullSecret"]
