"""The node autoscaler: a controller with cluster-autoscaler's algorithm and defaults. It does no I/O of its
own.

It is not in ``kube.controllers`` because it simulates scheduling with the scheduler's core.
``kube.actors.node.cloud`` starts and stops the machines.
"""
