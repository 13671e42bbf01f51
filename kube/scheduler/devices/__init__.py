"""Allocates devices to pods' ResourceClaims for the DynamicResources plugin. Semantics: KEP-4381 and
k8s.io/dynamic-resource-allocation/structured.

``pools`` builds the ``inventory`` of devices that a node can access, ``allocated`` tracks the devices in use,
and ``allocator`` chooses among the free devices. ``selectors``, ``constraints`` and ``capacity`` check a
claim's requirements, and ``result`` builds its allocation. ``answers`` caches the allocator's results for
later pods.
"""
