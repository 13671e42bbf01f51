"""TLS for the store's client and peer ports."""

import ssl
from pathlib import Path

import msgspec

from kube.base.wire import pem
from kube.base.wire.client_certificates import restrict_client_cas
from kube.etcd.urls import EtcdAddressError


class TLSFiles(msgspec.Struct, frozen=True):
    """Paths of PEM files, as in etcd's flags. With ``client_cert_auth``, clients must present a certificate
    signed by the trusted CA.
    """

    cert_file: Path
    key_file: Path
    trusted_ca_file: Path | None
    client_cert_auth: bool = True

    def server_context(self) -> ssl.SSLContext:
        """Raises AddressError if a file can't be loaded."""
        context = self._load_certificates(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
        if self.client_cert_auth:
            context.verify_mode = ssl.CERT_REQUIRED
            restrict_client_cas(
                context, b"" if self.trusted_ca_file is None else self.trusted_ca_file.read_bytes()
            )
        return context

    def client_context(self) -> ssl.SSLContext:
        """Returns a client context that verifies the server's host name. Raises AddressError."""
        return self._load_certificates(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    def _load_certificates(self, context: ssl.SSLContext) -> ssl.SSLContext:
        pem.allow_go_compatible_cert_chains(context)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        try:
            pem.load_cert_chain_from_pem(context, self.cert_file.read_bytes(), self.key_file.read_bytes())
        except (pem.PEMError, OSError) as error:
            why = f"not a valid certificate and key: {error}"
            raise EtcdAddressError(f"{self.cert_file} and {self.key_file} are {why}") from None
        if self.trusted_ca_file is None:
            return context
        try:
            context.load_verify_locations(
                cadata=pem.normalize_certificates(self.trusted_ca_file.read_bytes()).decode()
            )
        except (pem.PEMError, ssl.SSLError, OSError) as error:
            raise EtcdAddressError(
                f"{self.trusted_ca_file} contains no usable certificates: {error}"
            ) from None
        return context
