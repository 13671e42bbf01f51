"""Reads and validates a KubeSchedulerConfiguration as kube-scheduler does. The code that applies it lives elsewhere."""
