"""Runs a program on the host in place of a simulated container, if a configured rule matches the container's
image. Pods can't add such rules.

``rules`` finds the program for an image, and ``runner`` starts and stops it, with ``coroutines`` or ``processes``.
``network`` has the programs' ports, and ``directories`` their files. ``hook`` runs inside Python processes.
"""
