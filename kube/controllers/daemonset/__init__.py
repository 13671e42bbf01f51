"""The DaemonSet controller, which runs one pod on each eligible node.

- ``placement`` selects the nodes and pins pods to them.
- ``plan`` decides which pods to create and delete.
- ``status`` computes the status.
- ``controller`` performs the writes.
"""
