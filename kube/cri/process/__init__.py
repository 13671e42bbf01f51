"""The ``process`` runtime, which runs host programs and in-process coroutines as containers.

Images are not pulled. Instead, the cluster's configuration maps image names to programs
(``kube.cri.programs``). Everything else works as in the ``oci`` runtime: containers have namespaces, limits
and logs, and support exec.
"""
