"""The part of HTTP/2 that a gRPC server needs: header compression, frames, and the state of one connection.

Sockets, TLS and gRPC calls are handled in the parent package.
"""
