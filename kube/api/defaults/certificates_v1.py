"""Defaults of PodCertificateRequests.

Source of the semantics: the API reference.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.certificates_v1 import PodCertificateRequest, PodCertificateRequestSpec

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        PodCertificateRequest: make_field_defaulter(
            spec=PodCertificateRequestSpec(max_expiration_seconds=86400)
        ),
    }
)
