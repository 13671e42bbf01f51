"""Applies a membership change to a Raft configuration (Raft dissertation §4.1; etcd-io/raft's
``confchange``).

A change adds or removes at most one voter, so every old majority overlaps every new majority. Joint consensus
is therefore not needed.
"""

from kube.store.raft.messages import NO_NODE, ConfChange, ConfChangeType, ConfState


class ConfChangeError(Exception):
    """The change can't be made to this configuration; the message gives the reason."""


def compute_new_conf(conf: ConfState, change: ConfChange) -> ConfState:
    """Returns the configuration with ``change`` applied. Raises ConfChangeError."""
    voters, learners = set(conf.voters), set(conf.learners)
    for each in change.changes:
        if each.node == NO_NODE or each.type is ConfChangeType.UPDATE_NODE:
            continue
        voters.discard(each.node)
        learners.discard(each.node)
        if each.type is ConfChangeType.ADD_NODE:
            voters.add(each.node)
        elif each.type is ConfChangeType.ADD_LEARNER_NODE:
            learners.add(each.node)
    if not voters:
        raise ConfChangeError("no voter would be left")
    if len(voters ^ set(conf.voters)) > 1:
        raise ConfChangeError("more than one voter would change at once")
    return ConfState(tuple(sorted(voters)), tuple(sorted(learners)))
