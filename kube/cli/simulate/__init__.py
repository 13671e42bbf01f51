"""The ``kube simulate`` command."""
