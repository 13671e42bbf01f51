"""``kube simulate``: a cluster and its workloads from a scenario file, what happened to them, and a report.

``inputs`` loads a scenario. ``run`` starts a cluster, lets ``player`` act on it, and gives its changes to ``measuring``.
``reporting`` presents the ``result``.
"""
