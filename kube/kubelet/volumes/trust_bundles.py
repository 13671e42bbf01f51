"""Reads certificates from ClusterTrustBundles for pod volumes.

Semantics: pkg/kubelet/clustertrustbundle. Certificates are deduplicated and sorted in a stable order.
"""

import re
from collections.abc import Iterable
from ssl import DER_cert_to_PEM_cert, PEM_cert_to_DER_cert
from typing import Final

from kube.api.types.certificates_v1 import ClusterTrustBundle
from kube.api.types.core_v1 import ClusterTrustBundleProjection
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.labels import from_label_selector
from kube.client.typed import TypedClient

BUNDLE_LIFETIME: Final = 75.0
"""A trust bundle's lifetime in seconds. Like a token, a bundle is refreshed after 80% of its lifetime."""
_CERTIFICATE: Final = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


async def get_trust_anchors(client: TypedClient, source: ClusterTrustBundleProjection) -> bytes:
    """Returns the selected trust anchors in PEM. Raises ApiError, or ValueError if nothing matches."""
    bundles: Iterable[ClusterTrustBundle] = ()
    if source.name is not None:
        try:
            bundles = (await client.get(ClusterTrustBundle, source.name),)
        except ApiError as error:
            if not (source.optional and is_not_found(error)):
                raise
    elif source.label_selector is not None:  # without a selector, nothing is selected
        selector = from_label_selector(source.label_selector)
        bundles = [
            each
            for each in (await client.list(ClusterTrustBundle)).items
            if each.spec.signer_name == source.signer_name and selector.matches(each.metadata.labels)
        ]
    if not bundles and not source.optional:
        raise ValueError("combination of signerName and labelSelector matched zero ClusterTrustBundles")
    certificates = {
        PEM_cert_to_DER_cert(text)
        for each in bundles
        for text in _CERTIFICATE.findall(each.spec.trust_bundle)
    }
    return "".join(map(DER_cert_to_PEM_cert, sorted(certificates))).encode()
