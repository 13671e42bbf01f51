"""Runs a program on the host in place of a simulated container, if a configured rule matches the container's
image. Pods can't add such rules.

The ``rules`` module finds the program for an image, ``rewriting`` adapts a pod's arguments to the host, and
``runner`` starts and stops the programs. ``network`` has their ports, and ``directories`` their files.
"""
