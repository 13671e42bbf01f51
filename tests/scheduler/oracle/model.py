"""What a model of a plugin looks like, and the ways to bring scores into the range from 0 to 100."""


class Model:
    """``cluster`` has the nodes and, in ``placed``, the pods of each node, both by the node's name."""

    weight = 0
    """What a score counts in the sum; 0 for a plugin that does not score."""

    def possible(self, pod):
        """PreFilter: the names of the only nodes that may fit, or None for all."""
        return

    def filter(self, pod, node, cluster):
        """The status of a rejection, or None if the pod fits."""
        return

    def is_scored(self, pod, cluster):
        """PreScore: whether the plugin has an opinion about this pod."""
        return True

    def score(self, pod, node, fitting, cluster):
        """Any number. ``fitting`` are the nodes that no plugin has rejected."""
        return 0

    def normalize(self, scores):
        """From the numbers of all fitting nodes to scores from 0 to 100."""
        return scores

    def reserve(self, pod, node, cluster):
        """Note in the cluster what the pod takes from others on this node, beside its place."""


def in_proportion(scores):
    """The highest number becomes 100."""
    highest = max(scores)
    return [score * 100 // highest if highest else 0 for score in scores]


def in_reverse(scores):
    """0 becomes 100, and the highest number 0."""
    return [100 - score for score in in_proportion(scores)]
