"""The short form of `kube bench run FILE -- COMMAND` that only creates the copies, unless --update is given.

Example: kube bench operator --setup config/crd --object sample.yaml --count 10000 --until Ready -- ./manager
To compare it with an earlier version, add: --baseline ./old/manager
"""

import sys

from kube.bench import harness
from kube.bench.harness import Parser
from kube.bench.worker import run_worker
from kube.cli.bench import run as long_form

DESCRIPTION = long_form.DESCRIPTION


def add_options(parser: Parser) -> None:
    parser.usage = "%(prog)s --object FILE [OPTIONS] -- COMMAND..."
    parser.add_argument("--object", dest="file", metavar="FILE", help="a manifest with the object to copy")
    long_form.add_shared_options(parser, copies="1000")
    parser.add_argument("command", nargs="*", metavar="COMMAND", help="the operator, after --")
    parser.set_defaults(is_short_form=True, until="Ready", timeout=60.0)


run = long_form.run

if __name__ == "__main__":
    run_worker(lambda name, arguments: harness.measure(name, sys.modules[__name__], arguments))
