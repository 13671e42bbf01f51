"""etcd compatibility: serves the built-in store as an etcd, or uses a real etcd as the store. A plain ``kube
up`` does not import this package.

``server`` serves etcd's gRPC API. ``member`` and ``peer`` run one member of a store whose other members run
elsewhere. ``backup`` reads and writes etcd's snapshot files. ``client`` is ``kube.store.kv`` over a real
etcd. The store itself is ``kube.store``.
"""
