"""Kubernetes' own kube-apiserver on a real etcd, as a judge. It listens on a free port of the loopback address."""

import os
import shutil
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import msgspec

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from tests.e2e.harness import missing
from tests.store.servers import DISTRO, Server, etcd, free_port


class RealAPIServer(Server):
    """It authorizes by Node and RBAC, and runs no controllers. ``kill`` and ``start`` restart it with its objects."""

    poll_seconds = 0.25  # it starts in seconds, and each poll is a TLS handshake

    def __init__(self, program: str, directory: Path, store: Server, *flags: str) -> None:
        port, chance = free_port(), SeededRandom.system()
        self.directory = directory
        self.store = store
        self.url = f"https://127.0.0.1:{port}"
        self.ca = CertificateAuthority.create(chance)
        (directory / "ca.crt").write_bytes(self.ca.certificate)
        self.ca.issue_server_cert(time.time()).write(directory, "server")
        self.ca.issue_admin_cert(time.time()).write(directory, "admin")
        self.kubeconfig = self.kubeconfig_of("admin", "system:masters")
        command = [
            program,
            f"--etcd-servers=http://{store.endpoint}",
            *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", f"--secure-port={port}"),
            "--endpoint-reconciler-type=none",  # it refuses a loopback address
            *(f"--tls-cert-file={directory}/server.crt", f"--tls-private-key-file={directory}/server.key"),
            f"--client-ca-file={directory}/ca.crt",
            f"--kubelet-client-certificate={directory}/admin.crt",
            f"--kubelet-client-key={directory}/admin.key",
            "--kubelet-preferred-address-types=InternalIP",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            f"--service-account-key-file={directory}/server.crt",
            f"--service-account-signing-key-file={directory}/server.key",
            "--service-cluster-ip-range=10.96.0.0/12",
            "--authorization-mode=Node,RBAC",
            *flags,
        ]
        super().__init__(command, port, directory)

    def kubeconfig_of(self, user: str, *groups: str) -> Path:
        """Write a kubeconfig with a client certificate for this user."""
        pair = self.ca.issue_client_cert(user, groups, time.time())
        cluster = {"server": self.url, "certificate-authority-data": self.ca.certificate}
        credentials = {"client-certificate-data": pair.certificate, "client-key-data": pair.key}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "real", "cluster": cluster}],
            "users": [{"name": "user", "user": credentials}],
            "contexts": [{"name": "real", "context": {"cluster": "real", "user": "user"}}],
            "current-context": "real",
        }
        path = self.directory / f"{user.replace(':', '-')}.kubeconfig"
        path.write_bytes(msgspec.json.encode(config))
        return path

    def _serves(self) -> bool:
        tls = ssl.create_default_context(cadata=self.ca.certificate.decode())
        tls.load_cert_chain(self.directory / "admin.crt", self.directory / "admin.key")
        try:
            with urllib.request.urlopen(f"{self.url}/readyz", timeout=5, context=tls):
                return True
        except urllib.error.HTTPError as error:
            error.close()
            return False
        except OSError:
            return False


def find_apiserver() -> str:
    """If the program is missing, the test is skipped, or fails where all programs are required."""
    program = os.environ.get("KUBE_TEST_APISERVER") or shutil.which("kube-apiserver") or ""
    if not program:
        missing("kube-apiserver", "not installed, and KUBE_TEST_APISERVER names none")
    return program


@contextmanager
def real_apiserver(directory: Path, *flags: str, store: Server | None = None) -> Iterator[RealAPIServer]:
    """A server that is ready."""
    program = find_apiserver()
    with ExitStack() as parts:
        store = store or etcd(DISTRO, directory)
        server = RealAPIServer(program, directory, store, *flags)
        for each in (store, server):
            parts.callback(each.kill)
            each.start()
        yield server
