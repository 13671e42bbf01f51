"""Maintains the EndpointSlices of Services with a selector. ``membership`` matches pods with Services (also
for the endpoints controller), ``endpoint`` converts a pod to an endpoint, ``reconciler`` packs endpoints into
slices, and ``controller`` performs the writes.
"""
