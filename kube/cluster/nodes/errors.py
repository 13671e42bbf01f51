"""The error of nodes that run outside of their control plane's process."""


class NodeError(Exception):
    """A node can't join, start or leave. The message is meant for the user, and names the remedy if there is one."""
