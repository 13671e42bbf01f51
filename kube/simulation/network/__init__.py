"""The in-memory network of the virtual-time loop.

``tcp``, ``hosts`` and ``stack`` stand in for the kernel, and ``event_loop`` runs asyncio's own transports and servers
on top of them. They know nothing about Kubernetes. ``pods`` makes each pod a host, and ``router`` adds Services, DNS,
NetworkPolicies and faults.
"""
