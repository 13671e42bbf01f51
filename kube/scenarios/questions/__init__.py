"""Three questions about a cluster, which ``kube simulate`` answers without a scenario file.

``survival``, ``headroom`` and ``fewest_nodes`` each generate scenarios, run them, and evaluate the results.
``live`` dumps a running cluster as their input.
"""
