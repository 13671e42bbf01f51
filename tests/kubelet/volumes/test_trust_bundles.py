"""The certificates that a volume gets from ClusterTrustBundles."""

import pytest

from kube import Cluster
from kube.api.types.certificates_v1 import ClusterTrustBundle, ClusterTrustBundleSpec
from kube.api.types.core_v1 import ClusterTrustBundleProjection
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.kubelet.volumes.trust_bundles import get_trust_anchors

SIGNER = "example.com/signer"


def selected(**fields):
    return ClusterTrustBundleProjection(path="ca.crt", **fields)


@pytest.mark.kube_cluster(nodes=0)
async def test_bundles_by_name_and_by_signer(kube_cluster: Cluster):
    client = kube_cluster.client
    first, second = (CertificateAuthority.create(SeededRandom(n)).certificate.decode() for n in (1, 2))
    for name, signer, text in (
        ("free", "", first),
        ("example.com:signer:a", SIGNER, first + second),
        ("example.com:signer:b", SIGNER, second),
    ):
        spec = ClusterTrustBundleSpec(signer_name=signer, trust_bundle=text)
        meta = ObjectMeta(name=name, labels={"live": "yes"})
        await client.create(ClusterTrustBundle(metadata=meta, spec=spec))
    everything, no_match = LabelSelector(), LabelSelector(match_labels={"live": "no"})
    assert await get_trust_anchors(client, selected(name="free")) == first.encode()
    both = await get_trust_anchors(client, selected(signer_name=SIGNER, label_selector=everything))
    assert both in ((first + second).encode(), (second + first).encode())
    for missing in ({"name": "none"}, {"signer_name": SIGNER, "label_selector": no_match}):
        assert await get_trust_anchors(client, selected(optional=True, **missing)) == b""
        with pytest.raises((ApiError, ValueError), match=r"not found|matched zero"):
            await get_trust_anchors(client, selected(**missing))
