"""Users' own classes for API objects: the base classes, and the conversion of requests and responses.

The server only ever sees ordinary JSON. ``kube.sdk.crd`` generates the CRD from such a class.
"""
