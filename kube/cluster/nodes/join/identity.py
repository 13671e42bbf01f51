"""Stores a node's credentials in ``kubelet.conf``, a kubeconfig that other programs can also use.

The file is written as JSON, which is valid YAML, so that a node does not have to import the YAML library.
"""

import json
from base64 import b64encode
from pathlib import Path
from typing import Final

from kube.client.errors import ConfigNotFoundError
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.kubeconfig.writer import write_text

FILE: Final = "kubelet.conf"
_NAME: Final = "kubernetes"


class NodeIdentity:
    """Implements ``kube.client.http.transport.CredentialProvider`` with a client certificate that is renewed
    in the background.
    """

    def __init__(self, path: Path, node: str, connection: Connection, current: Credential) -> None:
        self.connection = connection
        self.current = current
        self._path = path
        self._node = node

    @classmethod
    def load(cls, path: Path, node: str) -> "NodeIdentity | None":
        """Loads the stored identity, or returns None if the node has never joined. Raises KubeconfigError."""
        try:
            connection = kubeconfig.load(path).connection()
        except ConfigNotFoundError:
            return None
        current = Credential(
            client_certificate_data=connection.client_certificate.decode(),
            client_key_data=connection.client_key.decode(),
        )
        return cls(path, node, connection, current)

    def update_credential(self, renewed: Credential) -> None:
        """Uses a renewed certificate for new connections and saves it for the next start. Raises KubeconfigError."""
        self.current = renewed
        self.write()

    def write(self) -> None:
        """Saves the identity as a kubeconfig file. Raises KubeconfigError."""
        connection, user = self.connection, f"system:node:{self._node}"
        cluster = {
            "server": connection.server,
            "certificate-authority-data": b64encode(connection.ca).decode(),
            "tls-server-name": connection.tls_server_name,
        }
        credentials = {
            "client-certificate-data": b64encode(self.current.client_certificate_data.encode()).decode(),
            "client-key-data": b64encode(self.current.client_key_data.encode()).decode(),
        }
        context = {"cluster": _NAME, "user": user}
        config = kubeconfig.Kubeconfig({_NAME: cluster}, {user: credentials}, {_NAME: context}, _NAME)
        write_text(self._path, json.dumps(config.to_tree(), indent=2))

    async def get_credential(self) -> Credential:
        return self.current

    def invalidate(self, refused: Credential) -> None:
        """Ignores that the server rejected the credential, because no replacement exists until the next
        certificate renewal.
        """
