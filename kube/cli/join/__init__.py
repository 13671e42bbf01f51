"""The ``kube join`` command."""
