"""The horizontal pod autoscaler. ``metrics`` reads pod usage, ``replicas`` computes the desired replica
count, ``sources`` combines both for each metric type, ``rules`` limits the scaling rate, and ``controller``
reads and writes the objects.
"""
