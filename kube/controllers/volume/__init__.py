"""The persistent volume controllers.

- ``binding`` matches PVCs with volumes, and decides what happens to released volumes.
- ``persistentvolume`` applies those decisions.
- ``local_path_provisioner`` provisions volumes for the default StorageClass.
- ``protection`` blocks the deletion of volumes and PVCs in use.
- ``ephemeral`` creates PVCs for generic ephemeral volumes.
- ``attachdetach`` and ``expander`` delegate their work to CSI drivers.
"""
