"""Container runtimes: the protocols that kubelets use (``interface``), and their implementations.

In ``simulated``, containers behave according to the pod's annotations (``behaviour``). A runtime only starts
and stops containers and reports their status. It knows nothing about the API server, nodes or restart
policies.
"""
