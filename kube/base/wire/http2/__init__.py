"""HTTP/2 for gRPC and the API server: header compression, frames, and the state of a server's connection.

Sockets, TLS and the meaning of requests belong to the callers.
"""
