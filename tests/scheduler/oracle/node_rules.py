"""The plugins that look at properties of a node: cordon, name, taints, labels, host ports and images."""

from kube.api.helpers.taints import tolerates_taint
from kube.api.types.core_v1 import Taint
from kube.scheduler.framework.status import unresolvable, unschedulable
from oracle.labels import node_is_selected, term_matches
from oracle.model import Model, in_proportion, in_reverse

CORDON = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")
MB = 1024 * 1024


class NodeUnschedulable(Model):
    """A cordoned node takes only pods that tolerate the taint of a cordon."""

    def filter(self, pod, node, cluster):
        if node.spec.unschedulable and not tolerates_taint(pod.spec.tolerations, CORDON):
            return unresolvable("node(s) were unschedulable")
        return None


class NodeName(Model):
    """``spec.nodeName`` allows one node."""

    def filter(self, pod, node, cluster):
        if pod.spec.node_name not in ("", node.metadata.name):
            return unresolvable("node(s) didn't match the requested node name")
        return None


class TaintToleration(Model):
    """Every taint with NoSchedule or NoExecute must be tolerated. Each PreferNoSchedule taint that is not tolerated makes
    the node less attractive.
    """

    weight = 3

    def filter(self, pod, node, cluster):
        hard = [taint for taint in node.spec.taints if taint.effect in ("NoSchedule", "NoExecute")]
        if any(not tolerates_taint(pod.spec.tolerations, taint) for taint in hard):
            return unresolvable("node(s) had untolerated taint(s)")
        return None

    def score(self, pod, node, fitting, cluster):
        soft = [each for each in pod.spec.tolerations if each.effect in ("", "PreferNoSchedule")]
        return sum(
            taint.effect == "PreferNoSchedule" and not tolerates_taint(soft, taint)
            for taint in node.spec.taints
        )

    normalize = staticmethod(in_reverse)


class NodeAffinity(Model):
    """``nodeSelector`` and the required terms decide. The weights of the preferred terms that match are added up."""

    weight = 2

    def possible(self, pod):
        """If every required term names nodes (``metadata.name In …``), only these nodes are looked at."""
        affinity = pod.spec.affinity and pod.spec.affinity.node_affinity
        required = affinity and affinity.required_during_scheduling_ignored_during_execution
        names = [
            {name for field in term.match_fields if field.operator == "In" for name in field.values}
            for term in (required.node_selector_terms if required else ())
        ]
        return set().union(*names) if names and all(names) else None

    def filter(self, pod, node, cluster):
        if not node_is_selected(pod, node):
            return unresolvable("node(s) didn't match Pod's node affinity/selector")
        return None

    def preferred(self, pod):
        affinity = pod.spec.affinity and pod.spec.affinity.node_affinity
        return affinity.preferred_during_scheduling_ignored_during_execution if affinity else ()

    def is_scored(self, pod, cluster):
        return bool(self.preferred(pod))

    def score(self, pod, node, fitting, cluster):
        return sum(each.weight for each in self.preferred(pod) if term_matches(each.preference, node))

    normalize = staticmethod(in_proportion)


class NodePorts(Model):
    """No two pods of a node use the same host port and protocol, unless both name different addresses."""

    def filter(self, pod, node, cluster):
        taken = [port for other in cluster.placed[node.metadata.name] for port in self.ports(other)]
        for ip, *port in self.ports(pod):
            if any(port == other and (ip == at or "0.0.0.0" in (ip, at)) for at, *other in taken):
                return unschedulable("node(s) didn't have free ports for the requested pod ports")
        return None

    def ports(self, pod):
        return [
            (port.host_ip or "0.0.0.0", port.protocol or "TCP", port.host_port)
            for container in pod.spec.containers
            for port in container.ports
            if port.host_port
        ]


class ImageLocality(Model):
    """The size of the pod's images that the node has already, each reduced to the share of nodes that have it.

    Less than 23 MB count nothing, and 1000 MB for each container give 100.
    """

    weight = 1

    def score(self, pod, node, fitting, cluster):
        present = 0
        for container in pod.spec.containers:
            sizes = {name: self.size(container.image, each) for name, each in cluster.nodes.items()}
            if sizes[node.metadata.name]:
                share = sum(size > 0 for size in sizes.values()) / len(cluster.nodes)
                present += int(sizes[node.metadata.name] * share)
        least, most = 23 * MB, 1000 * MB * len(pod.spec.containers)
        return 100 * (min(max(present, least), most) - least) // (most - least)

    def size(self, image, node):
        return next((each.size_bytes for each in node.status.images if image in each.names), 0)


class NodeDeclaredFeatures(Model):
    def filter(self, pod, node, cluster):
        rules = [rule for container in pod.spec.containers for rule in container.restart_policy_rules]
        is_needed = any(rule.action == "RestartAllContainers" for rule in rules)
        if is_needed and "RestartAllContainersOnContainerExits" not in node.status.declared_features:
            return unresolvable("node(s) didn't match Pod's required features")
        return None
