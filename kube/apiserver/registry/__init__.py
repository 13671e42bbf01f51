"""The registry: a generic store, a strategy for each resource, and virtual resources that are not stored.

``strategy``, ``rest`` and ``store`` are generic, and the modules named after kinds hold kind-specific rules.
This package does no I/O itself; it awaits the storage that it is given.
"""
