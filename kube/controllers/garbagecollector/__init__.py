"""The garbage collector, which deletes objects whose owners were deleted and performs foreground and
orphaning deletion. ``graph`` tracks ownership, and ``controller`` performs the writes. The API server sets
the finalizers that request foreground and orphaning deletion.
"""
