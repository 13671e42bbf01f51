"""Runs a pod on its node: decides what its containers need, starts and stops them, and reports the pod's status."""
