"""Runs a program on the host in place of a simulated container, if a configured rule matches the container's
image. Pods can't add such rules.

``rules`` finds the program for an image, and ``runner`` starts and stops it. ``process_spec`` adapts a pod's command and
variables to the host, with ``rewriting`` and ``peers``. ``network`` has the programs' ports, and ``directories`` their files.
``hook`` runs inside Python processes, and ``hook_session`` responds to it.
"""
