"""The device-taint-eviction controller. ``eviction`` computes when a pod must be evicted, ``progress`` builds
a DeviceTaintRule's condition, and ``controller`` performs the writes.
"""
