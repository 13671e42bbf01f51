"""Allocates devices to pods' ResourceClaims for the DynamicResources plugin. Semantics: KEP-4381 and
k8s.io/dynamic-resource-allocation/structured.

The main modules are:
- ``pools``, ``inventory``: list the devices that a node can access.
- ``allocated``: tracks the devices in use.
- ``allocator``: chooses among the free devices.
- ``selectors``, ``constraints``, ``capacity``: check a claim's requirements.
- ``result``: builds a claim's allocation.
- ``answers``: caches the allocator's results for later pods.
"""
