"""The node lifecycle controller, which taints nodes that stop sending heartbeats. ``health`` checks
heartbeats, ``zones`` rate-limits tainting, ``taints`` computes a node's taints, ``pods`` finds and marks a
node's pods, and ``controller`` ties these together. ``kube.controllers.tainteviction`` deletes the pods of
tainted nodes.
"""
