"""Kubernetes' protobuf format, which Go clients prefer, and its conversion to and from JSON.

The format follows "Kubernetes API Concepts" (Protobuf encoding) and the generated.proto files of k8s.io/api.
An object is four magic bytes followed by a `runtime.Unknown` that wraps its message. Field numbers come from
the field table. Custom resources can't be encoded as protobuf.
"""

from kube.api.protobuf.decoder import to_json as protobuf_to_json
from kube.api.protobuf.encoder import (
    around_items,
    envelope,
    json_to_protobuf,
    list_item,
    message,
    watch_event,
)
from kube.api.protobuf.messages import has_message

__all__ = [
    "around_items",
    "envelope",
    "has_message",
    "json_to_protobuf",
    "list_item",
    "message",
    "protobuf_to_json",
    "watch_event",
]
