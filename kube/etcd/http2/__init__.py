"""The part of HTTP/2 that gRPC needs: header compression, frames, and the state of a server's connection.

Sockets, TLS and gRPC calls are handled in the packages ``server`` and ``client``.
"""
