"""Outgoing HTTP connections, shared by the API client and the clients for webhooks, identity providers and
registries.

This package has proxy selection, connection pools and error messages. The TLS context comes from
``kube.base.wire.pem.create_client_tls_context``. Redirects, retries and credentials differ by protocol and
are left to the callers.
"""
