"""The Kubernetes API over HTTP: filters, routing, and request and response formats.

Requests are executed by ``kube.apiserver.backend``. The HTTP server is in ``kube.apiserver.http``.
"""
