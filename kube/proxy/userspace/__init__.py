"""A userspace proxy that forwards Service traffic through sockets, for nodes without nftables.

The Service addresses are routed locally, so that the kernel delivers their connections to this process. Each
connection passes through this process, and an endpoint sees the node as its client. SCTP is not supported.
"""
