"""Printers for Services, endpoints, Ingresses and NetworkPolicies."""

from collections.abc import Iterable
from typing import Final

from kube.api.helpers.default_class import DEFAULT_INGRESS_CLASS
from kube.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    Printers,
    build_column,
    format_labels,
    format_truncated_list,
    make_optional_field_formatter,
    make_table_printer,
    name_column_with_default_marker,
    printer_with_name_and_age,
)
from kube.api.types import networking_v1
from kube.api.types.core_v1 import Endpoints, Service, ServicePort
from kube.api.types.discovery_v1 import EndpointPort
from kube.apimachinery.labels import format_label_selector
from kube.apimachinery.netip import join_host_port


def _format_load_balancer_ingress(points: Iterable[tuple[str, str]]) -> str:
    """Formats a load balancer's ingress points, using each one's IP address or else its hostname."""
    return ",".join(sorted({ip or hostname for ip, hostname in points if ip or hostname}))


def _format_external_ips(obj: Service) -> str:
    external = ",".join(obj.spec.external_ips)
    if obj.spec.type in ("ClusterIP", "NodePort"):
        return external or NONE
    if obj.spec.type == "LoadBalancer":
        points = _format_load_balancer_ingress(
            (point.ip, point.hostname) for point in obj.status.load_balancer.ingress
        )
        return ",".join(filter(None, (points, external))) or "<pending>"
    return obj.spec.external_name if obj.spec.type == "ExternalName" else "<unknown>"


def _format_service_port(port: ServicePort) -> str:
    return (
        f"{port.port}:{port.node_port}/{port.protocol}"
        if port.node_port > 0
        else f"{port.port}/{port.protocol}"
    )


def _format_endpoints(obj: Endpoints) -> str:
    if not obj.subsets:
        return NONE
    texts: list[str] = []
    for subset in obj.subsets:
        if not subset.ports:
            texts += [address.ip for address in subset.addresses]
        for port in subset.ports:
            texts += [join_host_port(address.ip, port.port) for address in subset.addresses]
    return format_truncated_list(texts) if texts else ""


def _format_endpoint_port(port: EndpointPort) -> str:
    return str(port.port) if port.port is not None else "*" if port.name is None else port.name


def _format_hosts(obj: networking_v1.Ingress, limit: int = 3) -> str:
    """Formats the first ``limit`` hosts of an Ingress, followed by "+ N more...". As in Kubernetes, N
    includes rules that have no host.
    """
    rules = obj.spec.rules
    hosts: list[str] = []
    more = False
    for rule in rules:
        more = more or len(hosts) == limit
        if not more and rule.host:
            hosts.append(rule.host)
    if not hosts:
        return "*"
    text = ",".join(hosts)
    return f"{text} + {len(rules) - limit} more..." if more else text


def _format_class_parameters(obj: networking_v1.IngressClass) -> str:
    parameters = obj.spec.parameters
    if parameters is None:
        return NONE
    kind = parameters.kind if parameters.api_group is None else f"{parameters.kind}.{parameters.api_group}"
    return f"{kind}/{parameters.name}"


def _format_parent_ref(obj: networking_v1.IPAddress) -> str:
    parent = obj.spec.parent_ref
    if parent is None:
        return NONE
    resource = f"{parent.resource}.{parent.group}" if parent.group else parent.resource
    return "/".join((resource.lower(), *([parent.namespace] if parent.namespace else []), parent.name))


PRINTERS: Final[Printers] = {
    ("", "Service"): make_table_printer(
        NAME,
        build_column("Type", "How the service is exposed.", "spec.type"),
        build_column(
            "Cluster-IP",
            "First virtual address inside the cluster.",
            lambda obj: next(iter(obj.spec.cluster_ips), NONE),
        ),
        build_column("External-IP", "Addresses from outside.", _format_external_ips),
        build_column(
            "Port(s)",
            "Port, node port if any, and protocol.",
            lambda obj: ",".join(map(_format_service_port, obj.spec.ports)) or NONE,
        ),
        AGE,
        build_column(
            "Selector",
            "Selects the pods that belong to the object.",
            lambda obj: format_labels(obj.spec.selector),
            wide=True,
        ),
    ),
    ("", "Endpoints"): printer_with_name_and_age(
        build_column("Endpoints", "Ready addresses with their ports.", _format_endpoints)
    ),
    ("discovery.k8s.io", "EndpointSlice"): printer_with_name_and_age(
        build_column("AddressType", "IPv4, IPv6 or FQDN.", "address_type"),
        build_column(
            "Ports",
            "The ports of every endpoint.",
            lambda obj: format_truncated_list(map(_format_endpoint_port, obj.ports)),
        ),
        build_column(
            "Endpoints",
            "Addresses, ready or not.",
            lambda obj: format_truncated_list(
                address for endpoint in obj.endpoints for address in endpoint.addresses
            ),
        ),
    ),
    ("networking.k8s.io", "Ingress"): printer_with_name_and_age(
        build_column(
            "Class",
            "The IngressClass that implements it.",
            make_optional_field_formatter("spec.ingress_class_name", NONE),
        ),
        build_column("Hosts", "Host names that the rules match.", _format_hosts),
        build_column(
            "Address",
            "Addresses of the load balancer.",
            lambda obj: _format_load_balancer_ingress(
                (each.ip, each.hostname) for each in obj.status.load_balancer.ingress
            ),
        ),
        build_column("Ports", "Ports that are open.", lambda obj: "80, 443" if obj.spec.tls else "80"),
    ),
    ("networking.k8s.io", "IngressClass"): make_table_printer(
        name_column_with_default_marker(*DEFAULT_INGRESS_CLASS),
        build_column("Controller", "Who implements ingresses of the class.", "spec.controller"),
        build_column("Parameters", "The object with its further settings.", _format_class_parameters),
        AGE,
    ),
    ("networking.k8s.io", "NetworkPolicy"): printer_with_name_and_age(
        build_column(
            "Pod-Selector",
            "The pods that it rules.",
            lambda obj: format_label_selector(obj.spec.pod_selector),
        )
    ),
    ("networking.k8s.io", "ServiceCIDR"): printer_with_name_and_age(
        build_column("CIDRs", "Ranges of service addresses.", lambda obj: ",".join(obj.spec.cidrs))
    ),
    ("networking.k8s.io", "IPAddress"): make_table_printer(
        NAME, build_column("ParentRef", "The object that has the address.", _format_parent_ref)
    ),
}
