"""Everything that is replaced during a run.

A row has an owner, which is a module or ``module:attribute``, the names to replace in it, and their replacement. It
applies from the moment when its module is imported. Names that a platform or version lacks are skipped.
"""

from typing import Any, Final, NamedTuple

from kube.simulation.patches import (
    caught_errors,
    clocks,
    imports,
    locks,
    outside,
    polling,
    postgres,
    privileges,
    process,
    randomness,
    setters,
    sockets,
    sqlite,
    threads,
)
from kube.simulation.patches.outside import refuse, warn_of_native_client


class PatchRow(NamedTuple):
    owner: str
    names: str
    replacement: Any
    is_unconditional: bool = False
    """Whether it applies in all threads, and with ``patch=False``. Such a replacement only observes."""
    is_for_settings: bool = False


CONTEXT_MANAGERS: Final = (
    clocks.replace_wall_clock,
    process.replace_environment,
    process.copy_output_to_logs,
)

_SETTING_ROWS: Final = (
    PatchRow("importlib._bootstrap", "_find_and_load", imports.load_module),
    # The settings that ProcessSettings can't handle by comparison alone
    PatchRow("logging:FileHandler", "close", setters.close_log_handler),
    PatchRow("urllib.request", "install_opener", setters.observe_setter("_opener")),
    PatchRow("asyncio", "set_event_loop_policy", setters.observe_setter("_event_loop_policy")),
    PatchRow("asyncio:BaseEventLoop", "set_exception_handler set_task_factory", setters.observe_setter()),
    PatchRow("sys", "addaudithook", setters.add_audit_hook),
    PatchRow("codecs", "register", setters.register_codec),
    PatchRow("codecs", "register_error", setters.register_error_handler),
    PatchRow("random", "seed setstate", randomness.set_state),
    PatchRow("atexit", "register", process.register_exit_function),
    PatchRow("copyreg", "pickle", setters.register),
    PatchRow("csv", "register_dialect", setters.register),
    PatchRow("logging", "addLevelName", setters.register),
    PatchRow("mimetypes", "add_type", setters.register),
    PatchRow("sqlite3", "register_adapter register_converter", setters.register),
    # What a process can't undo
    PatchRow("os", "setuid seteuid setreuid setresuid setgid setegid setregid setresgid", privileges.set_ids),
    PatchRow("os", "getuid geteuid getresuid getgid getegid getresgid", privileges.get_ids),
    PatchRow("os", "setgroups", privileges.set_groups),
    PatchRow("os", "initgroups", privileges.initialize_groups),
    PatchRow("os", "getgroups", privileges.get_groups),
    PatchRow("os", "nice", privileges.add_niceness),
    PatchRow("os", "setpriority", privileges.set_priority),
    PatchRow("os", "getpriority", privileges.get_priority),
    PatchRow("resource", "setrlimit", privileges.set_limit),
    PatchRow("resource", "getrlimit", privileges.get_limit),
    PatchRow("resource", "prlimit", privileges.exchange_limit),
    # The test's own changes
    PatchRow("logging:Logger", "setLevel addHandler removeHandler", setters.keep_changes_of_test),
    PatchRow(
        "_pytest.monkeypatch:MonkeyPatch",
        "chdir syspath_prepend setenv delenv undo",
        setters.keep_changes_of_test,
    ),
    PatchRow("unittest.mock:_patch", "__enter__", setters.observe_mock),
    PatchRow("unittest.mock:_patch_dict", "_patch_dict", setters.observe_mock),
    PatchRow("_pytest.monkeypatch:MonkeyPatch", "setattr setitem", setters.observe_mock),
)
"""These protect later tests, so they also apply with ``patch=False``, in the loop's thread."""

TABLE: Final = (
    *[row._replace(is_for_settings=True) for row in _SETTING_ROWS],
    # Failures that a library would hide
    PatchRow("_pytest.outcomes:OutcomeException", "__init__", outside.record_outcome, is_unconditional=True),
    PatchRow("_pytest.outcomes:Exit", "__init__", outside.record_outcome, is_unconditional=True),
    PatchRow("logging:Logger", "handle", caught_errors.observe_log_record, is_unconditional=True),
    PatchRow("logging:Logger", "isEnabledFor", caught_errors.observe_level, is_unconditional=True),
    PatchRow("socketserver:BaseServer", "handle_error", caught_errors.observe_report),
    PatchRow("wsgiref.handlers:BaseHandler", "log_exception", caught_errors.observe_report),
    PatchRow("falcon:Request", "log_error", caught_errors.observe_report),
    PatchRow("bottle:HTTPError", "__init__", caught_errors.observe_report),
    # Libraries that each container imports afresh
    PatchRow("builtins", "__import__", imports.run_import_statement),
    PatchRow("importlib", "import_module", imports.import_module),
    # Clocks
    PatchRow("time", "monotonic perf_counter", clocks.read_seconds),
    PatchRow("time", "monotonic_ns perf_counter_ns", clocks.read_nanoseconds),
    PatchRow("time", "clock_gettime", clocks.read_clock_seconds),
    PatchRow("time", "clock_gettime_ns", clocks.read_clock_nanoseconds),
    PatchRow("time", "sleep", clocks.sleep),
    # Randomness. The other functions of random, uuid and secrets call these.
    PatchRow("os", "urandom", randomness.read_entropy),
    PatchRow("random", "random getrandbits gauss getstate", randomness.call_own_generator),
    PatchRow("random:_inst", "random getrandbits", randomness.call_own_generator),
    PatchRow("random:Random", "seed", randomness.seed_generator),
    PatchRow(
        "tempfile:_RandomNameSequence", "__next__", outside.call_real
    ),  # the disk is shared with other runs
    # Processes
    PatchRow("os", "putenv unsetenv", process.do_nothing),
    PatchRow("socket", "gethostname", process.get_hostname),
    PatchRow("os", "uname", process.get_uname),
    PatchRow("platform", "uname", process.get_platform_uname),
    PatchRow("asyncio", "all_tasks", process.list_tasks),
    PatchRow("signal", "signal", process.set_signal_handler),
    PatchRow("signal", "getsignal", process.get_signal_handler),
    PatchRow("signal", "raise_signal", process.raise_signal),
    PatchRow("signal", "alarm setitimer", process.refuse_alarm),
    PatchRow("os", "kill", process.kill),
    PatchRow("os", "_exit abort", process.exit_immediately),
    PatchRow("atexit", "unregister", process.unregister_exit_function),
    PatchRow("time", "tzset", process.set_time_zone),
    # Threads
    PatchRow("threading", "Lock _allocate_lock _CRLock", locks.create_lock),
    PatchRow("queue", "SimpleQueue", locks.create_simple_queue),
    PatchRow("threading:Thread", "start", threads.start_thread),
    PatchRow("threading:Thread", "join", threads.join_thread),
    PatchRow("concurrent.futures.thread:ThreadPoolExecutor", "submit", threads.submit),
    PatchRow("concurrent.futures.thread:ThreadPoolExecutor", "shutdown", threads.shut_down),
    PatchRow("concurrent.futures:Future", "result exception add_done_callback", threads.retrieve_outcome),
    PatchRow("anyio.lowlevel:RunVar", "_current_vars", threads.get_anyio_variables),
    PatchRow("anyio._backends._asyncio", "find_root_task", threads.find_anyio_root_task),
    PatchRow("anyio._backends._asyncio:WorkerThreadPool", "submit", threads.submit_to_anyio),
    PatchRow("sqlite3.dbapi2", "connect", sqlite.connect),
    # Blocking sockets
    PatchRow("socket", "getaddrinfo", sockets.get_address_info),
    PatchRow("socket", "gethostbyname", sockets.get_host_by_name),
    PatchRow("socket", "gethostbyname_ex gethostbyaddr", sockets.get_host_entry),
    PatchRow("socket", "getnameinfo", sockets.get_name_info),
    PatchRow("socket", "socketpair", outside.call_real),  # on Windows, it binds and connects
    PatchRow("socket:socket", "connect", sockets.connect),
    PatchRow("socket:socket", "connect_ex", sockets.connect_with_status),
    PatchRow("socket:socket", "bind", sockets.bind),
    PatchRow("socket:socket", "listen", sockets.listen),
    PatchRow("socket:socket", "accept", sockets.accept),
    PatchRow("socket:socket", "recv", sockets.receive),
    PatchRow("socket:socket", "recv_into", sockets.receive_into),
    PatchRow("socket:socket", "send", sockets.send),
    PatchRow("socket:socket", "sendall", sockets.send_all),
    PatchRow("socket:socket", "sendto", sockets.send_datagram),
    PatchRow("socket:socket", "sendmsg", sockets.send_message),
    PatchRow("socket:socket", "setsockopt", sockets.set_option),
    PatchRow("socket:socket", "getsockname getpeername shutdown", sockets.call_stand_in),
    PatchRow("socket:socket", "_real_close", sockets.close),
    PatchRow("socket:socket", "dup detach sendfile recvfrom recvmsg", sockets.refuse_descriptor_use),
    PatchRow("ssl:SSLContext", "wrap_socket", sockets.refuse_tls),
    PatchRow("select", "select", polling.select_files),
    PatchRow("select", "poll", polling.Poll),
    PatchRow("selectors:DefaultSelector", "select", polling.select_keys),
    PatchRow("psycopg", "connect", postgres.connect_through_class),
    PatchRow("psycopg:Connection", "connect", postgres.connect),
    PatchRow("psycopg.waiting", "wait", postgres.wait_with("wait_selector")),
    PatchRow("psycopg.waiting", "wait_connect", postgres.wait_with("wait_connect_gen")),
    # What leaves the simulation
    PatchRow("subprocess:Popen", "__init__", outside.start_subprocess),
    PatchRow("subprocess:Popen", "wait communicate", outside.call_real),
    PatchRow("os", "system", outside.start_subprocess),
    PatchRow("os", "fork execv execve", refuse("fork or exec", "use a thread")),
    PatchRow("multiprocessing.process:BaseProcess", "start", refuse("multiprocessing", "use a thread")),
    PatchRow("asyncio", "run", outside.run_event_loop),
    PatchRow("asyncio:Runner", "run", outside.run_event_loop),
    PatchRow("asyncio:BaseEventLoop", "run_forever run_until_complete", outside.run_event_loop),
    PatchRow("uvloop:Loop", "run_forever run_until_complete", outside.run_event_loop),
    PatchRow("psycopg:AsyncConnection", "connect", refuse("psycopg's AsyncConnection", "use asyncpg")),
    # NativeSockets finds the other libraries, but only if a socket stays open while virtual time passes.
    PatchRow("pyodbc", "connect", warn_of_native_client("pyodbc", "a driver in pure Python")),
    PatchRow("pymssql", "connect", warn_of_native_client("pymssql", "python-tds")),
    PatchRow("pylibmc:Client", "__init__", warn_of_native_client("pylibmc", "pymemcache")),
    PatchRow("curl_cffi:Curl", "__init__", warn_of_native_client("curl_cffi", "httpx")),
    PatchRow(
        "primp",
        "Client AsyncClient request get post put patch delete head options",
        warn_of_native_client("primp", "httpx"),
    ),
    PatchRow("psycopg2", "connect", warn_of_native_client("psycopg2", "psycopg 3 or asyncpg")),
    PatchRow("MySQLdb.connections:Connection", "__init__", warn_of_native_client("mysqlclient", "PyMySQL")),
    PatchRow("grpc", "insecure_channel secure_channel server", warn_of_native_client("grpcio", "grpclib")),
    PatchRow(
        "grpc.aio", "insecure_channel secure_channel server", warn_of_native_client("grpcio", "grpclib")
    ),
    PatchRow("confluent_kafka", "Producer Consumer", warn_of_native_client("confluent-kafka", "aiokafka")),
    PatchRow("pycurl", "Curl", warn_of_native_client("PycURL", "httpx")),
    PatchRow("zmq:Socket", "connect bind", warn_of_native_client("PyZMQ", "asyncio's streams")),
    PatchRow("pycares:Channel", "__init__", warn_of_native_client("aiodns", "aiohttp.ThreadedResolver")),
)
