"""The ``kube`` command. Each subcommand has its own module or package, which is imported on demand.

Commands only parse arguments, print output and set exit codes. The lower layers do the work.

A new flag belongs in its command's module (``command.py`` in a package), unless ``flags`` has a module for
its topic.
"""
