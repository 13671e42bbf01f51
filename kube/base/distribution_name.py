"""Installed as ``kube_actors``, which is the name that users try to import first."""

raise ImportError(
    "the distribution kube-actors installs the package kube: write import kube", name="kube_actors"
)
