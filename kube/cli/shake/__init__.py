"""The ``kube shake`` command."""
