from kube import Cluster
from kube.actors.elected import controller_subset_name
from kube.api.types.certificates_v1 import ClusterTrustBundle, ClusterTrustBundleSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.certificates.trust_bundle_publisher import SIGNER
from kube.controllers.names import TRUST_BUNDLE_PUBLISHER
from tests.compatibility.certificates import build_certificate


async def test_the_servers_signer_keeps_one_bundle_with_the_clusters_ca():
    async with Cluster(nodes=0) as cluster, cluster.client.watch(ClusterTrustBundle) as events:
        client, other_ca = cluster.client, build_certificate()
        ca = (await client.get("ConfigMap", "kube-root-ca.crt")).data["ca.crt"]
        name = (await anext(events)).object.metadata.name
        await client.patch(ClusterTrustBundle, name, {"spec": {"trustBundle": other_ca}})
        await client.wait_for(ClusterTrustBundle, name, lambda bundle: bundle.spec.trust_bundle == ca)
        for signer in ("example.com/a", SIGNER):
            metadata = ObjectMeta(name=f"{signer.replace('/', ':')}:old")
            spec = ClusterTrustBundleSpec(signer_name=signer, trust_bundle=other_ca)
            await client.create(ClusterTrustBundle(metadata=metadata, spec=spec))
        while (await anext(events)).type != "DELETED":
            pass
        assert [each.metadata.name for each in await client.list(ClusterTrustBundle)] == [
            "example.com:a:old",
            name,
        ]


def test_a_subset_of_controllers_keeps_the_lease_of_earlier_releases():
    known = ["job", "ttl", TRUST_BUNDLE_PUBLISHER]
    assert controller_subset_name(["job", TRUST_BUNDLE_PUBLISHER], known) == "job"
    assert controller_subset_name([TRUST_BUNDLE_PUBLISHER], known) not in ("", "job")
