"""Runs a user's operator in place of its Deployment, for pytest, ``kube bench run`` and ``kube shake``.

The command is a process of the host that the caller starts and stops, and not a kubelet. A test must be able to kill it
at a chosen moment, and a crash must not be hidden by a restart.

1. ``deployment`` finds the operator's container in the manifests, and ``installation`` applies them. Helm installs
   a chart, and gets the changes to its objects through a post-renderer.
2. The process needs that container's arguments, variables, files and ports. In a cluster of this process, they come
   from a real pod that runs a placeholder (``pod``). Any other cluster must not run the image, so the Deployment has no
   pod there, and ``detached`` computes them with the kubelet's functions.
3. ``process`` starts the command, and ``runner`` joins these steps for a test or a benchmark.
"""
