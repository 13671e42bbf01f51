"""Adapts the common libraries that bypass Python's sockets, and reports the others to the node."""

from __future__ import annotations

import os
import sys

from .sockets import translate

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from .imports import ImportWatcher
    from .node import NodeClient

_UNADAPTED_PACKAGES = {
    "MySQLdb": "mysqlclient",
    "_mysql_connector": "mysql-connector-python",
    "aiodns": "aiodns",
    "confluent_kafka": "confluent-kafka",
    "eventlet.support.greendns": "eventlet",
    "granian": "granian",
    "grpc": "grpcio",
    "ldap": "python-ldap",
    "mariadb": "mariadb",
    "pycurl": "pycurl",
    "pylibmc": "pylibmc",
    "pymssql": "pymssql",
    "pyodbc": "pyodbc",
    "zmq": "pyzmq",
}
"""The packages with their own sockets or resolver, by module."""


def patch_libraries(node: NodeClient, imports: ImportWatcher) -> None:
    imports.after_import("asyncio.windows_events", lambda module: _patch_proactor(node, module.IocpProactor))
    imports.after_import("uvloop", lambda module: _patch_uvloop(node, module.Loop))
    imports.after_import("psycopg.conninfo", lambda module: _patch_psycopg(node, module))
    imports.after_import("psycopg2", lambda module: _patch_psycopg2(node, module))
    for name in _UNADAPTED_PACKAGES:
        imports.after_import(
            name, lambda module: _fall_back_on_rewriting(node, _UNADAPTED_PACKAGES[module.__name__])
        )


def _fall_back_on_rewriting(node: NodeClient, package: str) -> None:
    """The package can reach a Service, or listen on the pod's port, only with this machine's addresses."""
    variables, arguments = node.ask("report", package)
    os.environ.update(variables)
    sys.argv[:] = [arguments.get(each, each) for each in sys.argv]


def _patch_proactor(node: NodeClient, proactor: Any) -> None:
    connect = proactor.connect
    proactor.connect = lambda self, sock, address: connect(self, sock, translate(node.route, sock, address))


def _patch_uvloop(node: NodeClient, loop_class: Any) -> None:
    import socket

    native = loop_class.__base__

    async def getaddrinfo(loop: Any, host: Any, port: Any, **options: Any) -> Any:
        return await loop.run_in_executor(None, lambda: socket.getaddrinfo(host, port, **options))

    async def sock_connect(loop: Any, sock: Any, address: Any) -> None:
        await native.sock_connect(loop, sock, translate(node.route, sock, address))

    async def create_connection(
        loop: Any, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any
    ) -> Any:
        if host and str(port).isdecimal():
            if options.get("ssl") and options.get("server_hostname") is None:
                options["server_hostname"] = host
            host, port = node.route(host, int(port))
        return await native.create_connection(loop, protocol_factory, host, port, **options)

    async def create_server(
        loop: Any, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any
    ) -> Any:
        if not str(port).isdecimal():
            return await native.create_server(loop, protocol_factory, host, port, **options)
        hosts = [host or ""] if not host or isinstance(host, (str, bytes)) else host
        addresses = [node.bind(each, int(port)) for each in hosts]
        hosts = list(dict.fromkeys(each or None for each, _ in addresses))
        server = await native.create_server(loop, protocol_factory, hosts, addresses[0][1], **options)
        if int(port) == 0:
            for sock in server.sockets:
                node.ask("add_port", sock.getsockname()[1])
        return server

    for method in (getaddrinfo, sock_connect, create_connection, create_server):
        setattr(loop_class, method.__name__, method)


def _patch_psycopg(node: NodeClient, conninfo: Any) -> None:
    """Psycopg resolves names in Python, and libpq would then look for the cluster IP in the host's network."""
    from inspect import iscoroutinefunction

    from psycopg.errors import OperationalError

    if not iscoroutinefunction(getattr(conninfo, "conninfo_attempts_async", None)):
        _fall_back_on_rewriting(node, "this version of psycopg")
        return
    list_attempts = conninfo.conninfo_attempts
    list_attempts_async = conninfo.conninfo_attempts_async

    def route(attempts: Any) -> list[dict[str, Any]]:
        return _route_postgres(node, attempts, OperationalError)

    async def route_async(parameters: Any) -> list[dict[str, Any]]:
        return route(await list_attempts_async(parameters))

    conninfo.conninfo_attempts = lambda parameters: route(list_attempts(parameters))
    conninfo.conninfo_attempts_async = route_async


def _patch_psycopg2(node: NodeClient, psycopg2: Any) -> None:
    connect = psycopg2._connect  # noqa: SLF001  # the public function has merged its arguments by then

    def route_and_connect(dsn: str, *arguments: Any, **options: Any) -> Any:
        (parameters,) = _route_postgres(node, [psycopg2.extensions.parse_dsn(dsn)], psycopg2.OperationalError)
        return connect(psycopg2.extensions.make_dsn(**parameters), *arguments, **options)

    psycopg2._connect = route_and_connect  # noqa: SLF001  # see above


def _route_postgres(node: NodeClient, attempts: Any, error_class: type[Exception]) -> list[dict[str, Any]]:
    """Leaves out the attempts that the node refuses. If none is left, it raises what retry loops expect."""
    routed = []
    failure = ""
    for parameters in attempts:
        try:
            routed.append({**parameters, **_find_postgres_address(node, parameters)})
        except OSError as error:
            failure = f'connection to server at "{parameters.get("host", "")}" failed: {error.strerror}'
    if not routed:
        raise error_class(failure)
    return routed


def _find_postgres_address(node: NodeClient, parameters: dict[str, Any]) -> dict[str, str]:
    def get(name: str) -> str:
        return str(parameters.get(name) or os.environ.get(f"PG{name.upper()}", ""))

    host = get("hostaddr") or get("host")
    port = get("port") or "5432"
    if "," in host or get("service"):
        node.ask("report", "libpq with a list of hosts or a service file")
        return {}
    if not host or not port.isdecimal():
        return {}
    address = node.route(host, int(port))
    if address == (host, int(port)):
        return {}
    # With hostaddr, libpq still checks the certificate against the name in host.
    return {"hostaddr" if address[0] == "127.0.0.1" else "host": address[0], "port": str(address[1])}
