"""Compression of long answers."""

import gzip
import zlib

import pytest

from kube.apiserver.http.compression import compress_as_gzip_member, new_gzip_compressor, split_into_chunks


@pytest.mark.parametrize("size", [0, 1, 300_000, 2_000_000])
def test_gzip_in_pieces(size):
    body = bytes(range(256)) * (size // 256) + b"x" * (size % 256)
    packer = new_gzip_compressor()
    packed = b"".join(map(packer.compress, split_into_chunks(body))) + packer.flush()
    assert zlib.decompress(packed, 31) == body


@pytest.mark.parametrize("size", [10, 200_000, 1_000_000])
def test_a_member_is_flushed_before_its_final_block_as_gos_reader_needs(size):
    member = compress_as_gzip_member(b"x" * size)
    assert gzip.decompress(member) == b"x" * size
    blocks, empty_stored_block = member[:-8], b"\x00\x00\xff\xff"
    assert empty_stored_block in blocks[-10:-1]
