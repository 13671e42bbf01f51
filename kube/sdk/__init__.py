"""The public ``Client`` and ``Controller``. The client wraps ``kube.client`` and converts user input for it.
When a wait fails, it asks ``kube.why`` for the reason.

The cluster's own components use ``kube.client.typed`` instead.
"""
