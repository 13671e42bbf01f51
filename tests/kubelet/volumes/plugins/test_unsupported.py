"""A volume that can't be mounted names its driver or its type."""

import msgspec
import pytest

from kube.api.types.core_v1 import PersistentVolumeSpec, Volume
from kube.kubelet.volumes.plugins.unsupported import unsupported_volume_error


@pytest.mark.parametrize("kind", [Volume, PersistentVolumeSpec])
@pytest.mark.parametrize(
    ("source", "words"),
    [
        ({"csi": {"driver": "disks.example.com"}}, "driver name disks.example.com not found"),
        ({"awsElasticBlockStore": {}}, "driver name ebs.csi.aws.com not found"),
        ({"nfs": {}}, "can't mount the type nfs:"),
        ({"flexVolume": {}}, "can't mount the type flexVolume:"),
    ],
)
def test_an_unsupported_volume_type_gets_a_message(kind, source, words):
    assert words in str(unsupported_volume_error(msgspec.convert(source, kind)))
