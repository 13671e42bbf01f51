"""The ``containerd`` runtime, which works with any program that serves CRI v1 on a socket, such as containerd
or CRI-O.

``fields`` and ``messages`` convert between the interface's types and CRI messages. ``client`` makes the gRPC
calls, and the other modules implement the services of ``kube.cri``. gRPC is installed with the ``containerd``
extra.
"""
