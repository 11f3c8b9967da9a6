"""The hash codes of Java's classes, and the order in which a hash map or set iterates its keys.

Kafka leaves both visible to clients and in its logs.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable


_INT_MASK = 0xFFFFFFFF
_INT_SIGN = 0x80000000


def string_hash(text: str) -> int:
    """Compute String.hashCode: a signed 32-bit hash of the UTF-16 code units."""
    # "utf-16" has the machine's byte order, and begins with a byte order mark.
    units = memoryview(text.encode("utf-16", "surrogatepass")).cast("H")[1:]
    value = 0
    for unit in units:
        value = (value * 31 + unit) & _INT_MASK
    return value - (1 << 32) if value & _INT_SIGN else value


def topic_partition_hash(topic: str, partition: int) -> int:
    """Compute TopicPartition.hashCode."""
    return (31 * (31 + partition) + string_hash(topic)) & _INT_MASK


def combined_hash(hashes: Iterable[int], start: int = 1) -> int:
    """Compute List.hashCode from the elements' hash codes. Kafka's messages start at 0."""
    for each in hashes:
        start = (start * 31 + each) & _INT_MASK
    return start


def hash_map_order[K](
    keys: Collection[K], hash_of: Callable[[K], int], capacity: int = 16
) -> list[K]:
    """Sort keys, given in insertion order, into the iteration order of a Java HashMap.

    This order decides where Kafka breaks a tie by taking the first key found. `capacity` is the
    argument of the map's constructor.
    """
    return sorted(keys, key=hash_map_key(len(keys), hash_of, capacity))


def hash_map_key[K](
    size: int, hash_of: Callable[[K], int], capacity: int = 16
) -> Callable[[K], int]:
    """Return the sort key of `hash_map_order` for a map with `size` keys."""
    table_size = 1
    while table_size < capacity or size > table_size * 3 // 4:
        table_size *= 2

    def bucket(key: K) -> int:
        value = hash_of(key) & _INT_MASK
        return (value ^ value >> 16) & table_size - 1

    return bucket


def scala_set_order[K](keys: Collection[K], hash_of: Callable[[K], int]) -> list[K]:
    """Sort keys into the iteration order of Scala 2.13's mutable.HashSet.

    Its table grows one key earlier than Java's, and each bucket is sorted by signed hash code.
    """
    table_size = 16
    while len(keys) >= table_size * 3 // 4:
        table_size *= 2

    def place(key: K) -> tuple[int, int]:
        value = hash_of(key) & _INT_MASK
        value ^= value >> 16
        return value & table_size - 1, value ^ _INT_SIGN

    return sorted(keys, key=place)
