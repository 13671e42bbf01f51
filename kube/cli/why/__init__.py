"""The ``kube why`` command."""
