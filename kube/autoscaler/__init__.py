"""The node autoscaler: cluster-autoscaler's algorithm and defaults as a controller. Pure.

It is not in ``kube.controllers`` because it simulates scheduling with the scheduler's core.
``kube.actors.node.cloud`` starts and stops the machines.
"""
