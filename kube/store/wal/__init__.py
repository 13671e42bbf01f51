"""Durability: the write-ahead log, on-disk snapshots, the data directory that holds both, and disk access.

``kube.store.codec`` encodes the contents, and Raft reads them through the protocol in
``kube.store.raft.storage``.
"""
