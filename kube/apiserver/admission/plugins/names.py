"""The names of the admission plugins, used to validate settings before any plugin is created."""

from collections.abc import Collection
from typing import Final

PLUGINS: Final = (
    *("NamespaceLifecycle", "LimitRanger", "ServiceAccount", "NodeRestriction", "TaintNodesByCondition"),
    *("PodSecurity", "Priority", "DefaultTolerationSeconds", "DefaultStorageClass"),
    *("StorageObjectInUseProtection", "PersistentVolumeClaimResize", "RuntimeClass", "CertificateApproval"),
    *("CertificateSigning", "ClusterTrustBundleAttest", "CertificateSubjectRestriction"),
    *("DefaultIngressClass", "PodTopologyLabels", "PodGroupWorkloadExists", "NodeDeclaredFeatureValidator"),
    *("PodResizeValidator", "MutatingAdmissionPolicy", "MutatingAdmissionWebhook"),
    *("ValidatingAdmissionPolicy", "ValidatingAdmissionWebhook", "ResourceQuota"),
)
"""The plugins that are enabled by default."""
OPTIONAL_PLUGINS: Final = ("OwnerReferencesPermissionEnforcement",)


def validate_plugin_names(enable: Collection[str], disable: Collection[str]) -> None:
    """Raises ValueError for a plugin that does not exist, or that is both enabled and disabled."""
    known = (*PLUGINS, *OPTIONAL_PLUGINS)
    for name in (*enable, *disable):
        if name not in known:
            raise ValueError(f"the admission plugin {name!r} is not one of {', '.join(known)}")
        if name in enable and name in disable:
            raise ValueError(f"the admission plugin {name} is both enabled and disabled")
