"""etcd compatibility: serves the built-in store as an etcd, or uses a real etcd as the store. A plain ``kube
up`` does not import this package.

``server`` serves etcd's gRPC API. ``member`` and ``peer`` run one member of a store whose other members run
elsewhere. ``backup`` reads and writes etcd's snapshot files. ``client`` implements the ``kube.store.kv``
interface on top of a real etcd. The built-in store is in ``kube.store``.
"""
