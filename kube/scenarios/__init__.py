"""``kube simulate`` runs the cluster and workloads described in a scenario file, measures what happens, and
writes a report.

The main modules and subpackages are:
- ``inputs``: loads a scenario.
- ``run``: starts the cluster and connects the other parts.
- ``player``: performs the scenario's actions.
- ``measuring``: derives measurements from the cluster's changes.
- ``reporting``: formats the result.
- ``questions``: generates scenarios that answer a question about a cluster.
"""
