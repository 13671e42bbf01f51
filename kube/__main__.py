"""Makes ``python -m kube`` run the ``kube`` command."""

from kube.cli.main import main

main()
