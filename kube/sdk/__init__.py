"""The public ``Client``. It converts user input for ``kube.client`` and uses ``kube.why`` to explain failed
waits.

The cluster's own components use ``kube.client.typed`` instead.
"""
