"""What real containers need of this host, and what its owner can do if something is missing.

The trials that run a container belong to the runtimes beside this folder.
"""
