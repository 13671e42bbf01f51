"""Three questions about a cluster, which ``kube simulate`` answers without a scenario file.

``survival``, ``headroom`` and ``fewest_nodes`` each make up scenarios, have them run, and judge the results. ``live``
dumps a running cluster for them.
"""
