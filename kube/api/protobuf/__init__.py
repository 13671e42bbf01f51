"""Kubernetes' protobuf format, which Go clients prefer, and its conversion to and from JSON.

The format follows "Kubernetes API Concepts" (Protobuf encoding) and the generated.proto files of k8s.io/api.
An object is four magic bytes followed by a `runtime.Unknown` that wraps its message. Field numbers come from
``fields.tsv``. Custom resources can't be encoded as protobuf.
"""

from kube.api.protobuf.decoder import to_json as protobuf_to_json
from kube.api.protobuf.encoder import (
    encode_list_items,
    encode_list_prefix_and_suffix,
    encode_message,
    encode_watch_event,
    encode_watch_event_prefix_and_suffix,
    json_to_protobuf,
    wrap_in_envelope,
)
from kube.api.protobuf.messages import supports_protobuf

__all__ = [
    "encode_list_items",
    "encode_list_prefix_and_suffix",
    "encode_message",
    "encode_watch_event",
    "encode_watch_event_prefix_and_suffix",
    "json_to_protobuf",
    "protobuf_to_json",
    "supports_protobuf",
    "wrap_in_envelope",
]
