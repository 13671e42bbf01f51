"""The Deployment controller, which keeps one ReplicaSet per revision and moves replicas from old to new.

- ``arithmetic`` computes surge and unavailability.
- ``revisions`` finds and annotates ReplicaSets.
- ``rollout`` decides which ReplicaSet to scale next.
- ``progress`` computes the status.
- ``sync`` performs the writes.
"""
