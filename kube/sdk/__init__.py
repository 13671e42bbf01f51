"""The ``Client`` that programs get. It converts what they pass for ``kube.client``, and explains failed waits with ``kube.why``.

The cluster's own components use ``kube.client.typed`` instead.
"""
