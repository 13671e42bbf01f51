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
    __getattr__, __dir__ = lazy_exports(__name__)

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
