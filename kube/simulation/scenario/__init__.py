"""``kube simulate`` runs the cluster and workloads described in a scenario file, measures what happens, and
writes a report.

``inputs`` loads a scenario. ``run`` starts a cluster, lets ``player`` drive it, and feeds its changes to
``measuring``. ``reporting`` formats the ``result``.
"""
