"""Implements ``kube why``, which explains why a pod is on its node and why it is not running.

``findings`` derives reasons from a pod's related objects, without I/O. ``decision`` replays a scheduling
decision with the scheduler's core. ``answer`` reads the objects from any API server, and ``summary``
condenses a decision. ``report`` describes what is not ready after a failed wait or test.
"""
