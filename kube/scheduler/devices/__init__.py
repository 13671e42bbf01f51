"""Allocates devices to pods' ResourceClaims for the DynamicResources plugin. Semantics: KEP-4381 and
k8s.io/dynamic-resource-allocation/structured.

``pools`` builds the ``inventory`` of devices that a node can access, ``allocated`` tracks the devices in use,
and ``allocator`` chooses among the rest. ``selectors``, ``constraints`` and ``capacity`` check the
requirements, and ``result`` builds a claim's allocation. ``answers`` caches the outcome for later pods.
"""
