"""Helpers for users' tests. ``plugin`` provides the pytest fixtures. The cluster itself imports nothing from
this package.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.apiserver.request_log import LoggedRequest, RequestLog
    from kube.apiserver.testbench.faults import Faults, Rule
    from kube.shake.core.report import Finding, Outcome, ShakeResult
    from kube.shake.settings import ShakeSetupError
    from kube.testing.blocking_client import BlockingClient
    from kube.testing.certificates import ServingCertificate, serving_certificate
    from kube.testing.prepare import Prepare
    from kube.testing.shaking import shake
    from kube.testing.thread import KubeServer, cluster_in_thread
else:
    _ORIGINS = {
        "BlockingClient": "kube.testing.blocking_client",
        "Faults": "kube.apiserver.testbench.faults",
        "Finding": "kube.shake.core.report",
        "KubeServer": "kube.testing.thread",
        "LoggedRequest": "kube.apiserver.request_log",
        "Outcome": "kube.shake.core.report",
        "Prepare": "kube.testing.prepare",
        "RequestLog": "kube.apiserver.request_log",
        "Rule": "kube.apiserver.testbench.faults",
        "ServingCertificate": "kube.testing.certificates",
        "ShakeResult": "kube.shake.core.report",
        "ShakeSetupError": "kube.shake.settings",
        "cluster_in_thread": "kube.testing.thread",
        "serving_certificate": "kube.testing.certificates",
        "shake": "kube.testing.shaking",
    }
    __getattr__, __dir__ = lazy_exports(__name__, _ORIGINS)

__all__ = [
    "BlockingClient",
    "Faults",
    "Finding",
    "KubeServer",
    "LoggedRequest",
    "Outcome",
    "Prepare",
    "RequestLog",
    "Rule",
    "ServingCertificate",
    "ShakeResult",
    "ShakeSetupError",
    "cluster_in_thread",
    "serving_certificate",
    "shake",
]
