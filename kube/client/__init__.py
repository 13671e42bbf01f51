"""The client side of the API: one interface, two transports, informers, listers, work queue.

Components access the API server only through ``kube.client.interface``. This package contains no API types
and no server code.
"""
