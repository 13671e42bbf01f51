"""The StatefulSet controller, which runs numbered pods with their own PVCs. ``identity`` builds the pod and
PVCs for an ordinal, ``retention`` sets the PVCs' owners, ``plan`` picks the pods to create and delete and
computes the status, and ``controller`` performs the writes.
"""
