"""The environment variables that make a program load other code. Does no I/O."""

import os
from typing import Final

_NAMES: Final = frozenset(
    {
        *("PATH", "COMSPEC", "PATHEXT", "BASH_ENV", "SHELLOPTS"),
        *("LD_PRELOAD", "LD_LIBRARY_PATH", "LD_AUDIT", "GCONV_PATH"),
        *("DYLD_INSERT_LIBRARIES", "DYLD_LIBRARY_PATH", "DYLD_FRAMEWORK_PATH"),
        *("DYLD_FALLBACK_LIBRARY_PATH", "DYLD_FALLBACK_FRAMEWORK_PATH"),
        *("PYTHONHOME", "PYTHONUSERBASE", "PYTHONPLATLIBDIR", "PYTHONPYCACHEPREFIX", "PYTHONSTARTUP"),
        *("NODE_OPTIONS", "NODE_PATH"),
        *("PERL5OPT", "PERL5LIB", "PERL5DB", "PERLLIB", "RUBYOPT", "RUBYLIB"),
        *("CLASSPATH", "JAVA_HOME", "JAVA_OPTS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"),
        *("GIT_SSH", "GIT_SSH_COMMAND", "GIT_ASKPASS", "GIT_EXEC_PATH", "GIT_EXTERNAL_DIFF"),
        *("GIT_CONFIG_COUNT", "GIT_CONFIG_GLOBAL", "GIT_CONFIG_SYSTEM", "GIT_CONFIG_PARAMETERS"),
        *("OPENSSL_CONF", "OPENSSL_ENGINES", "OPENSSL_MODULES", "DOTNET_STARTUP_HOOKS"),
    }
)
_BASH_FUNCTION_PREFIX: Final = "BASH_FUNC_"


def loads_code(variable: str) -> bool:
    """``PYTHONPATH`` does not count: many manifests set it, and it is harmless unless it leads into a volume."""
    name = variable.upper() if os.name == "nt" else variable
    return name in _NAMES or name.startswith(_BASH_FUNCTION_PREFIX)
