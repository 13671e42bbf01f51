import errno
import struct
from types import SimpleNamespace

import pytest

from kube.proxy.conntrack import delete_stale_udp_flows


def test_an_error_of_the_kernel_is_raised():
    response = struct.pack("=IHHIIi", 20, 2, 0, 0, 0, -errno.EPERM)
    with pytest.raises(PermissionError, match="rejected a conntrack request"):
        delete_stale_udp_flows(SimpleNamespace(send=len, recv=lambda _: response), 4, {})
