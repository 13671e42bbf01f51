"""A single controller for both ReplicaSets and ReplicationControllers. ``kinds`` describes their differences,
``status`` computes the status, and ``controller`` performs the writes.
"""
