"""The ``kube crd`` command."""

import re
import sys
from contextlib import redirect_stdout
from pathlib import Path
from typing import Final

import click

from kube.apimachinery.yaml import writer
from kube.base.sources import SourceError, import_source
from kube.client.classes.model import CustomResource, get_class_options
from kube.sdk.controller import Operator
from kube.sdk.installation import build_manifests, has_webhooks
from kube.sdk.webhooks.configuration import WebhookAddress

_CONTRADICTORY_LIMITS: Final = re.compile(r"maxItems: 0\s+minItems: 1")
_LIMITS_COMMENT: Final = (
    '# A string with a format has "maxItems: 0" and "minItems: 1" on purpose: without\n'
    "# them, kube-apiserver would accept a list in its place.\n"
)


@click.command()
@click.argument("sources", nargs=-1, required=True, metavar="SOURCE...")
@click.option(
    "--webhook-service",
    metavar="NAMESPACE/NAME",
    help="The Service of the webhooks. By default, NAMESPACE and NAME are both the operator's name.",
)
@click.option("--webhook-url", metavar="URL", help="The URL of webhooks that run outside of the cluster.")
@click.option(
    "--webhook-ca",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="The CA of the webhooks, in PEM. By default, cert-manager injects the CA of the Certificate that "
    "has the same name as the webhooks' Service.",
)
def crd(
    sources: tuple[str, ...], webhook_service: str | None, webhook_url: str | None, webhook_ca: Path | None
) -> None:
    """Print CRDs and webhook configurations as YAML.

    A SOURCE is a Python file or a module, which is imported. The output covers its Operators and the
    CustomResource classes that it defines. SOURCE:NAME selects one Operator or class. Classes that are
    versions of one kind share a CRD. The first class is the storage version, unless a Webhook(CLASS,
    convert=...) names another.

    \b
    kube crd websites.py | kubectl apply --server-side -f -
    kube crd shop.api:Website
    """  # noqa: D301  # \b keeps click from wrapping the examples
    address = _build_address(webhook_service or "", webhook_url or "", webhook_ca)
    found = dict.fromkeys(each for source in sources for each in _find_definitions(source))
    classes = [each for each in found if isinstance(each, type)]
    operators = [each for each in found if isinstance(each, Operator)]
    if any(address) and not operators:
        raise click.UsageError("the --webhook options need a SOURCE with an Operator that has webhooks")
    try:
        text = "---\n".join(map(writer.write, build_manifests(classes, operators, address)))
    except (LookupError, TypeError) as error:
        raise click.ClickException(str(error)) from None
    if _CONTRADICTORY_LIMITS.search(text):
        text = _LIMITS_COMMENT + text
    click.echo(text.encode(), nl=False)


def _build_address(service: str, url: str, ca_file: Path | None) -> WebhookAddress:
    if service and url:
        raise click.UsageError("pass --webhook-service or --webhook-url, not both")
    if service and not re.fullmatch("[-a-z0-9]+/[-a-z0-9]+", service):
        raise click.UsageError(f"--webhook-service is NAMESPACE/NAME, not {service}")
    if url and not re.fullmatch("https://[^/?#@]+/?", url):
        raise click.UsageError(f"--webhook-url is https://HOST[:PORT], not {url}")
    return WebhookAddress(url, service, _read_certificates(ca_file) if ca_file else b"")


def _read_certificates(path: Path) -> bytes:
    """Leaves out the rest of the file, which may be a private key."""
    data = path.read_bytes().replace(b"\0", b"")  # PEM is ASCII, so this decodes UTF-16
    found = re.findall(b"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", data, re.DOTALL)
    if not found:
        raise click.UsageError(f"--webhook-ca: {path} has no certificate in PEM")
    return b"".join(line.strip() + b"\n" for each in found for line in each.splitlines() if line.strip())


def _find_definitions(source: str) -> list[type[CustomResource] | Operator]:
    place, _, name = source.rpartition(":")
    if not (place and name.isidentifier()):  # a Windows path has a colon too
        place, name = source, ""
    with redirect_stdout(sys.stderr):  # what the module prints is not a part of the YAML
        try:
            module = import_source(place)
        except SourceError as error:
            raise click.ClickException(str(error)) from None
    classes = {
        key: value
        for key, value in vars(module).items()
        if isinstance(value, type) and issubclass(value, CustomResource) and value is not CustomResource
    }
    operators = {key: value for key, value in vars(module).items() if has_webhooks(value)}
    found = classes | operators
    if name in found:
        return [found[name]]
    own = [
        each for each in classes.values() if each.__module__ == module.__name__ and not _is_base_class(each)
    ]
    if name or not (own or operators):
        what = f"has no CustomResource class {name}" if name else "defines no CustomResource class"
        choices = ", ".join(f"{place}:{each}" for each in found)
        raise click.ClickException(f"{place} {what}{choices and f': name one of {choices}'}")
    return [*own, *operators.values()]


def _is_base_class(cls: type[CustomResource]) -> bool:
    """Returns whether a class only passes something on to other classes, such as their group."""
    has_fields = len(cls.__struct_fields__) > len(CustomResource.__struct_fields__)
    return bool(cls.__subclasses__()) and not (has_fields and "group" in get_class_options(cls))
