"""Exposes each message class by name, as in ``messages.RangeRequest(key=b"k")``. The fields are declared in
``messages.pyi``.
"""

from kube.etcd.protobuf.descriptors import message_classes

globals().update(message_classes())
