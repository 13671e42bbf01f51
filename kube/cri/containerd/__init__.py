"""The ``containerd`` runtime, which works with any program that serves CRI v1 on a socket, such as containerd
or CRI-O. It needs gRPC, which the ``containerd`` extra installs.

``fields`` and ``messages`` convert between Python types and CRI messages. ``client`` makes the gRPC calls.
The other modules implement the runtime, image and streaming services.
"""
