"""Resource usage of a node and its pods: the Summary API and the Prometheus endpoints.

These modules are imported on the first request. Nothing is measured between requests.
"""
