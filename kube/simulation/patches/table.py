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


class Row(NamedTuple):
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
    Row("importlib._bootstrap", "_find_and_load", imports.load_module),
    # The settings that ProcessSettings can't handle by comparison alone
    Row("logging:FileHandler", "close", setters.close_log_handler),
    Row("urllib.request", "install_opener", setters.observe_setter("_opener")),
    Row("asyncio", "set_event_loop_policy", setters.observe_setter("_event_loop_policy")),
    Row("asyncio:BaseEventLoop", "set_exception_handler set_task_factory", setters.observe_setter()),
    Row("sys", "addaudithook", setters.add_audit_hook),
    Row("codecs", "register", setters.register_codec),
    Row("codecs", "register_error", setters.register_error_handler),
    Row("random", "seed setstate", randomness.set_state),
    Row("atexit", "register", process.register_exit_function),
    Row("copyreg", "pickle", setters.register),
    Row("csv", "register_dialect", setters.register),
    Row("logging", "addLevelName", setters.register),
    Row("mimetypes", "add_type", setters.register),
    Row("sqlite3", "register_adapter register_converter", setters.register),
    # What a process can't undo
    Row("os", "setuid seteuid setreuid setresuid setgid setegid setregid setresgid", privileges.set_ids),
    Row("os", "getuid geteuid getresuid getgid getegid getresgid", privileges.get_ids),
    Row("os", "setgroups", privileges.set_groups),
    Row("os", "initgroups", privileges.initialize_groups),
    Row("os", "getgroups", privileges.get_groups),
    Row("os", "nice", privileges.add_niceness),
    Row("os", "setpriority", privileges.set_priority),
    Row("os", "getpriority", privileges.get_priority),
    Row("resource", "setrlimit", privileges.set_limit),
    Row("resource", "getrlimit", privileges.get_limit),
    Row("resource", "prlimit", privileges.exchange_limit),
    # The test's own changes
    Row("logging:Logger", "setLevel addHandler removeHandler", setters.keep_changes_of_test),
    Row(
        "_pytest.monkeypatch:MonkeyPatch",
        "chdir syspath_prepend setenv delenv undo",
        setters.keep_changes_of_test,
    ),
    Row("unittest.mock:_patch", "__enter__", setters.observe_mock),
    Row("unittest.mock:_patch_dict", "_patch_dict", setters.observe_mock),
    Row("_pytest.monkeypatch:MonkeyPatch", "setattr setitem", setters.observe_mock),
)
"""These protect later tests, so they also apply with ``patch=False``, in the loop's thread."""

TABLE: Final = (
    *[row._replace(is_for_settings=True) for row in _SETTING_ROWS],
    # Failures that a library would hide
    Row("_pytest.outcomes:OutcomeException", "__init__", outside.record_outcome, is_unconditional=True),
    Row("_pytest.outcomes:Exit", "__init__", outside.record_outcome, is_unconditional=True),
    Row("logging:Logger", "handle", caught_errors.observe_log_record, is_unconditional=True),
    Row("logging:Logger", "isEnabledFor", caught_errors.observe_level, is_unconditional=True),
    Row("socketserver:BaseServer", "handle_error", caught_errors.observe_report),
    Row("wsgiref.handlers:BaseHandler", "log_exception", caught_errors.observe_report),
    Row("falcon:Request", "log_error", caught_errors.observe_report),
    Row("bottle:HTTPError", "__init__", caught_errors.observe_report),
    # Libraries that each container imports afresh
    Row("builtins", "__import__", imports.run_import_statement),
    Row("importlib", "import_module", imports.import_module),
    # Clocks
    Row("time", "monotonic perf_counter", clocks.read_seconds),
    Row("time", "monotonic_ns perf_counter_ns", clocks.read_nanoseconds),
    Row("time", "clock_gettime", clocks.read_clock_seconds),
    Row("time", "clock_gettime_ns", clocks.read_clock_nanoseconds),
    Row("time", "sleep", clocks.sleep),
    # Randomness. The other functions of random, uuid and secrets call these.
    Row("os", "urandom", randomness.read_entropy),
    Row("random", "random getrandbits gauss getstate", randomness.call_own_generator),
    Row("random:_inst", "random getrandbits", randomness.call_own_generator),
    Row("random:Random", "seed", randomness.seed_generator),
    Row("tempfile:_RandomNameSequence", "__next__", outside.call_real),  # the disk is shared with other runs
    # Processes
    Row("os", "putenv unsetenv", process.do_nothing),
    Row("socket", "gethostname", process.get_hostname),
    Row("os", "uname", process.get_uname),
    Row("platform", "uname", process.get_platform_uname),
    Row("asyncio", "all_tasks", process.list_tasks),
    Row("signal", "signal", process.set_signal_handler),
    Row("signal", "getsignal", process.get_signal_handler),
    Row("signal", "raise_signal", process.raise_signal),
    Row("signal", "alarm setitimer", process.refuse_alarm),
    Row("os", "kill", process.kill),
    Row("os", "_exit abort", process.exit_immediately),
    Row("atexit", "unregister", process.unregister_exit_function),
    Row("time", "tzset", process.set_time_zone),
    # Threads
    Row("threading", "Lock _allocate_lock _CRLock", locks.create_lock),
    Row("queue", "SimpleQueue", locks.create_simple_queue),
    Row("threading:Thread", "start", threads.start_thread),
    Row("threading:Thread", "join", threads.join_thread),
    Row("concurrent.futures.thread:ThreadPoolExecutor", "submit", threads.submit),
    Row("concurrent.futures.thread:ThreadPoolExecutor", "shutdown", threads.shut_down),
    Row("concurrent.futures:Future", "result exception add_done_callback", threads.retrieve_outcome),
    Row("anyio.lowlevel:RunVar", "_current_vars", threads.get_anyio_variables),
    Row("anyio._backends._asyncio", "find_root_task", threads.find_anyio_root_task),
    Row("anyio._backends._asyncio:WorkerThreadPool", "submit", threads.submit_to_anyio),
    Row("sqlite3.dbapi2", "connect", sqlite.connect),
    # Blocking sockets
    Row("socket", "getaddrinfo", sockets.get_address_info),
    Row("socket", "gethostbyname", sockets.get_host_by_name),
    Row("socket", "gethostbyname_ex gethostbyaddr", sockets.get_host_entry),
    Row("socket", "getnameinfo", sockets.get_name_info),
    Row("socket", "socketpair", outside.call_real),  # on Windows, it binds and connects
    Row("socket:socket", "connect", sockets.connect),
    Row("socket:socket", "connect_ex", sockets.connect_with_status),
    Row("socket:socket", "bind", sockets.bind),
    Row("socket:socket", "listen", sockets.listen),
    Row("socket:socket", "accept", sockets.accept),
    Row("socket:socket", "recv", sockets.receive),
    Row("socket:socket", "recv_into", sockets.receive_into),
    Row("socket:socket", "send", sockets.send),
    Row("socket:socket", "sendall", sockets.send_all),
    Row("socket:socket", "sendto", sockets.send_datagram),
    Row("socket:socket", "sendmsg", sockets.send_message),
    Row("socket:socket", "setsockopt", sockets.set_option),
    Row("socket:socket", "getsockname getpeername shutdown", sockets.call_stand_in),
    Row("socket:socket", "_real_close", sockets.close),
    Row("socket:socket", "dup detach sendfile recvfrom recvmsg", sockets.refuse_descriptor_use),
    Row("ssl:SSLContext", "wrap_socket", sockets.refuse_tls),
    Row("select", "select", polling.select_files),
    Row("select", "poll", polling.Poll),
    Row("selectors:DefaultSelector", "select", polling.select_keys),
    Row("psycopg", "connect", postgres.connect_through_class),
    Row("psycopg:Connection", "connect", postgres.connect),
    Row("psycopg.waiting", "wait", postgres.wait_with("wait_selector")),
    Row("psycopg.waiting", "wait_connect", postgres.wait_with("wait_connect_gen")),
    # What leaves the simulation
    Row("subprocess:Popen", "__init__", outside.start_subprocess),
    Row("subprocess:Popen", "wait communicate", outside.call_real),
    Row("os", "system", outside.start_subprocess),
    Row("os", "fork execv execve", refuse("fork or exec", "use a thread")),
    Row("multiprocessing.process:BaseProcess", "start", refuse("multiprocessing", "use a thread")),
    Row("asyncio", "run", outside.run_event_loop),
    Row("asyncio:Runner", "run", outside.run_event_loop),
    Row("asyncio:BaseEventLoop", "run_forever run_until_complete", outside.run_event_loop),
    Row("uvloop:Loop", "run_forever run_until_complete", outside.run_event_loop),
    Row("psycopg:AsyncConnection", "connect", refuse("psycopg's AsyncConnection", "use asyncpg")),
    # NativeSockets finds the other libraries, but only if a socket stays open while virtual time passes.
    Row("pyodbc", "connect", warn_of_native_client("pyodbc", "a driver in pure Python")),
    Row("pymssql", "connect", warn_of_native_client("pymssql", "python-tds")),
    Row("pylibmc:Client", "__init__", warn_of_native_client("pylibmc", "pymemcache")),
    Row("curl_cffi:Curl", "__init__", warn_of_native_client("curl_cffi", "httpx")),
    Row(
        "primp",
        "Client AsyncClient request get post put patch delete head options",
        warn_of_native_client("primp", "httpx"),
    ),
    Row("psycopg2", "connect", warn_of_native_client("psycopg2", "psycopg 3 or asyncpg")),
    Row("MySQLdb.connections:Connection", "__init__", warn_of_native_client("mysqlclient", "PyMySQL")),
    Row("grpc", "insecure_channel secure_channel server", warn_of_native_client("grpcio", "grpclib")),
    Row("grpc.aio", "insecure_channel secure_channel server", warn_of_native_client("grpcio", "grpclib")),
    Row("confluent_kafka", "Producer Consumer", warn_of_native_client("confluent-kafka", "aiokafka")),
    Row("pycurl", "Curl", warn_of_native_client("PycURL", "httpx")),
    Row("zmq:Socket", "connect bind", warn_of_native_client("PyZMQ", "asyncio's streams")),
    Row("pycares:Channel", "__init__", warn_of_native_client("aiodns", "aiohttp.ThreadedResolver")),
)
