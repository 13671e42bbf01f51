"""The ``process`` runtime, which runs host programs and in-process coroutines as containers.

Instead of an image, each program needs a rule from the cluster's operator (``kube.cri.programs``). Everything
else works as in the ``oci`` runtime: containers have namespaces, limits and logs, and support exec.
"""
