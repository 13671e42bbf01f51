"""The pod network of real nodes: interfaces, addresses, routes and NetworkPolicy.

``pod_network`` connects the pods of a node. ``node_network`` connects this process's nodes to each other, to
this process and to other hosts. ``policy`` compiles NetworkPolicies to ``nftables`` rules. Services are
implemented in ``kube.proxy``.
"""
