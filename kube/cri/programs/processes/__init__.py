"""Programs that run as processes of the host, on simulated nodes.

``process_spec`` adapts a pod's command and variables to the host, with ``rewriting``. ``supervisor`` starts
and stops the command, and ``members`` finds its descendants. ``hook_session`` responds to the hook in a pod's Python.
"""
