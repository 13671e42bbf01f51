"""The ``kube up`` command."""
