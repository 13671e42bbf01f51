"""Client-side TLS, which accepts the same certificates as kubectl."""

import ssl

from kube.base.wire import pem
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.connection import Connection


def create_tls_context(connection: Connection, certificate: bytes = b"", key: bytes = b"") -> ssl.SSLContext:
    """Builds the SSL context for a connection. ``certificate`` and ``key`` override the connection's client
    certificate. Raises KubeconfigError.
    """
    try:
        context = pem.create_client_tls_context(connection.ca, insecure=connection.insecure)
    except (ssl.SSLError, pem.PEMError) as error:
        raise KubeconfigError(f"certificate-authority: unable to load root certificates: {error}") from error
    if not certificate:
        certificate, key = connection.client_certificate, connection.client_key
    if certificate:
        try:
            pem.load_cert_chain_from_pem(context, certificate, key)
        except pem.PEMError as error:
            raise KubeconfigError(f"client-certificate and client-key cannot be used: {error}") from error
    return context
