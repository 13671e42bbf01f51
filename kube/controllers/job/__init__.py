"""The Job controller, which runs pods until enough have succeeded and counts each pod once. ``indexes``
implements sets of completion indexes, ``backoff`` delays pod replacement, and ``policies`` evaluates the
failure and success policies. ``observation`` summarizes the pods, ``decision`` picks the pods to create and
delete, ``tracking`` counts finished pods (KEP-2307), and ``controller`` performs the writes.
"""
