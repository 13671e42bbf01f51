"""The in-cluster configuration, which uses the ServiceAccount that is mounted into a pod.

Modelled on client-go's ``rest.InClusterConfig`` and ``clientcmd``.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

SERVICE_ACCOUNT_DIR: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
NAME: Final = "in-cluster"


def build_in_cluster_entries(environ: Mapping[str, str]) -> tuple[dict[str, Any], ...] | None:
    """Returns the cluster, user and context entries, or None outside a pod. The token is referenced by path,
    because the kubelet rotates it.
    """
    host, port = environ.get("KUBERNETES_SERVICE_HOST"), environ.get("KUBERNETES_SERVICE_PORT")
    token = SERVICE_ACCOUNT_DIR / "token"
    if not host or not port or not token.is_file():
        return None
    cluster = {"server": f"https://{f'[{host}]' if ':' in host else host}:{port}"}
    if (SERVICE_ACCOUNT_DIR / "ca.crt").is_file():
        cluster["certificate-authority"] = str(SERVICE_ACCOUNT_DIR / "ca.crt")
    context = {"cluster": NAME, "user": NAME, "namespace": find_pod_namespace(environ)}
    return cluster, {"tokenFile": str(token)}, context


def find_pod_namespace(environ: Mapping[str, str]) -> str:
    """Returns ``$POD_NAMESPACE`` if it is set, and otherwise the ServiceAccount's namespace."""
    try:
        return (
            environ.get("POD_NAMESPACE")
            or (SERVICE_ACCOUNT_DIR / "namespace").read_text(encoding="utf-8").strip()
        )
    except OSError:
        return ""
