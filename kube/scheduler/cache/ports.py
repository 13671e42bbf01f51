"""Counts the pods that use each host port on each node.

A port on 0.0.0.0 conflicts with the same port on every IP, as in HostPortInfo of
k8s.io/kube-scheduler/framework.
"""

from collections.abc import Iterable
from typing import Final

import numpy as np
import numpy.typing as npt

from kube.scheduler.cache.pod_facts import ANY_IP, HostPort

Counts = npt.NDArray[np.int64]

_ALL_IPS_KEY: Final = "*"
"""Stands in for the IP in a key: ``("*", "TCP", 80)`` counts the uses of port 80 on all IPs."""


class PortColumns:
    def __init__(self) -> None:
        self._columns: dict[HostPort, Counts] = {}
        self._totals: dict[HostPort, int] = {}

    def update_port_counts(self, row: int, ports: Iterable[HostPort], sign: int, capacity: int) -> None:
        for ip, protocol, number in ports:
            for key in ((ip, protocol, number), (_ALL_IPS_KEY, protocol, number)):
                column = self._columns.get(key)
                if column is None:
                    column = self._columns[key] = np.zeros(capacity, np.int64)
                    self._totals[key] = 0
                column[row] += sign
                self._totals[key] += sign
                if not self._totals[key]:
                    del self._columns[key], self._totals[key]

    def grow(self, capacity: int) -> None:
        for key, column in self._columns.items():
            self._columns[key] = np.concatenate([column, np.zeros(capacity - len(column), np.int64)])

    def conflicting_port_counts_by_node(self, port: HostPort) -> list[Counts]:
        """Returns one array for each host port that conflicts with ``port``. Each array counts the pods on
        each node that use the conflicting port. ``port`` is free on the nodes where every count is 0.
        """
        ip, protocol, number = port
        keys = ((_ALL_IPS_KEY, protocol, number),) if ip == ANY_IP else (port, (ANY_IP, protocol, number))
        return [column for key in keys if (column := self._columns.get(key)) is not None]
