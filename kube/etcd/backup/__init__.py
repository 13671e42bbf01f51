"""Backups of a store as files in etcd's own format.

``bolt`` implements the database format, ``etcd_schema`` maps etcd's data to it, ``file`` handles the backup
file, ``save`` writes one, and ``restore`` turns one into a new store. The commands are in
``kube.cli.store.snapshot``. The snapshots in a data directory are handled by ``kube.store.wal``.
"""
