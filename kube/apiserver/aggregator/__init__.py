"""API groups that are served by extension servers, such as metrics.k8s.io.

An APIService identifies the server for a group version. Its resources are added to the resource table, so
discovery and authorization treat them like built-in resources, and requests for them are proxied. Source of
the semantics: k8s.io/kube-aggregator.
"""
