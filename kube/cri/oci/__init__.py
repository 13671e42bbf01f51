"""The ``oci`` runtime: real containers, started by crun or runc and monitored by conmon.

``spec``, ``users`` and ``seccomp`` build a container's OCI runtime spec. ``engine`` invokes crun or runc,
``sandbox`` creates what a pod's containers share, and ``runtime`` combines them behind the ``kube.cri``
interface. The node's namespaces, mounts and processes are managed by ``kube.cri.machine``.
"""
