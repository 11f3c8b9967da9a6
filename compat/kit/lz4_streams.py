"""LZ4 frames with any options, built without the package lz4, which not every Python has."""

import struct

import cramjam

from kbroker.storage.record.lz4_frame import xxh32


def lz4_stream(
    content: bytes,
    *,
    block_size: int = 0x40,
    block_linked: bool = False,
    block_checksum: bool = False,
    store_size: bool = False,
    content_checksum: bool = False,
) -> bytes:
    """Build a frame. `block_size` is the byte of its header: 0x40 for 64 KiB, 0x70 for 4 MiB."""
    flags = 0x40 | (not block_linked) << 5 | block_checksum << 4
    described = bytes([flags | store_size << 3 | content_checksum << 2, block_size])
    described += struct.pack("<Q", len(content)) if store_size else b""
    frame = b"\x04\x22\x4d\x18" + described + bytes([xxh32(described) >> 8 & 0xFF])
    block_bytes = 256 << 2 * (block_size >> 4)
    for at in range(0, len(content), block_bytes):
        block = bytes(cramjam.lz4.compress_block(content[at : at + block_bytes], store_size=False))
        frame += struct.pack("<I", len(block)) + block
        frame += struct.pack("<I", xxh32(block)) if block_checksum else b""
    return frame + bytes(4) + (struct.pack("<I", xxh32(content)) if content_checksum else b"")
