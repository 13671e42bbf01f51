"""Admission: plugins that mutate or reject a write, between authorization and storage.

``interface`` and ``chain`` are generic, and the built-in plugins are in ``plugins``. Webhooks and policies,
which are configured by API objects, are loaded by ``dynamic``.
"""
