"""What one cluster has accepted must load into another one after an export."""

import json

from kube.apimachinery import serializer
from kube.sdk.manifest_reader import read_manifests


def export_and_read(objects, table):
    """Returns the objects that loading the output of ``kubectl get -o json`` would create."""
    items = [json.loads(serializer.encode(each)) for each in objects]
    for item in items:
        item["metadata"].pop("managedFields", None)
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=4)
    return [each.decode(table) for each in read_manifests(text, warn=lambda _: None)]
