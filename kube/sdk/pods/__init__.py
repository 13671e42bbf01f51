"""Transport-independent support for pod logs, exec and port forwarding in ``Client``."""
