"""The files whose types every schema may use without a reference, and even without an import."""

from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import descriptor_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from kbroker.services.registry.budget import within

from .from_descriptor import file_tree
from .parser import parse_file
from .to_descriptor import Builder
from .tree import Names

if TYPE_CHECKING:
    from .tree import Block

_GOOGLE: Final = {
    "protobuf": "any api descriptor duration empty field_mask source_context struct timestamp "
    "type wrappers",
    "type": "calendar_period color date datetime dayofweek decimal expr fraction interval latlng "
    "money month phone_number postal_address quaternion timeofday",
}
# Confluent's registry lacks these, but stored schemas may import them.
_ONLY_STORED: Final = ("google/type/localized_text", "google/protobuf/compiler/plugin")
_META_PATH: Final = "confluent/meta.proto"
_CONFLUENT: Final = {
    # The parameters are a map. A list of pairs has the same encoding, and keeps their order.
    _META_PATH: """
        syntax = "proto3";
        package confluent;
        import "google/protobuf/descriptor.proto";
        message Meta {
          message ParamsEntry { string key = 1; string value = 2; }
          string doc = 1;
          repeated ParamsEntry params = 2;
          repeated string tags = 3;
          repeated Rule rules = 4;
        }
        message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }
    """,
    "confluent/type/decimal.proto": """
        syntax = "proto3";
        package confluent.type;
        message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }
    """,
    "confluent/type/variant.proto": """
        syntax = "proto3";
        package confluent.type;
        message Variant { bytes metadata = 1; bytes value = 2; }
    """,
}


@cache
def built_in_files(*, is_stored: bool) -> dict[str, Block]:
    """Return the files by path. Callers must not change them."""
    stems = [f"google/{group}/{name}" for group, names in _GOOGLE.items() for name in names.split()]
    files = {}
    with within(None):  # the first schema costs no more than the others
        for stem in (*stems, *(_ONLY_STORED if is_stored else ())):
            serialized = import_module(f"{stem.replace('/', '.')}_pb2").DESCRIPTOR.serialized_pb
            files[f"{stem}.proto"] = file_tree(FileDescriptorProto.FromString(serialized))
        return files | {
            path: parse_file(text, is_stored=False) for path, text in _CONFLUENT.items()
        }


@cache
def descriptor_class() -> Any:
    """Return a FileDescriptorProto class that knows Confluent's options, and no others."""
    files, pool = built_in_files(is_stored=False), DescriptorPool()
    pool.AddSerializedFile(descriptor_pb2.DESCRIPTOR.serialized_pb)
    with within(None):
        pool.Add(
            Builder(Names(files.items()), files[_META_PATH]).fill(FileDescriptorProto(), _META_PATH)
        )
    return GetMessageClass(pool.FindMessageTypeByName(FileDescriptorProto.DESCRIPTOR.full_name))
