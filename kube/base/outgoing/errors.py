"""Connection error messages with the wording of Go's net package, which Kubernetes users are familiar with."""

import socket
import ssl
from typing import Final

_CERTIFICATE_ERRORS: Final = frozendict(
    {
        2: "certificate signed by unknown authority",
        9: "certificate has expired or is not yet valid",
        10: "certificate has expired or is not yet valid",
        18: "certificate signed by unknown authority",
        19: "certificate signed by unknown authority",
        20: "certificate signed by unknown authority",
        21: "certificate signed by unknown authority",
    }
)
"""Maps OpenSSL's verification error codes (X509_V_ERR_*) to Go's messages."""


def format_connection_error(error: OSError, address: str) -> str:
    """Returns the error message for a failed connection to ``address``."""
    if isinstance(error, ssl.SSLCertVerificationError):
        why = _CERTIFICATE_ERRORS.get(error.verify_code) or error.verify_message.rstrip(".")
        return f"tls: failed to verify certificate: x509: {why}"
    if isinstance(error, ssl.SSLError):
        reason = (error.reason or str(error)).lower().replace("_", " ")
        return f"tls: {reason}"
    if isinstance(error, socket.gaierror):
        return f"dial tcp: lookup {address.rpartition(':')[0]}: no such host"
    if isinstance(error, ConnectionResetError):
        return f"read tcp {address}: connection reset by peer"
    if isinstance(error, ConnectionRefusedError):
        return f"dial tcp {address}: connect: connection refused"
    return f"dial tcp {address}: {(error.strerror or str(error)).lower()}"
