"""Compiles .proto text with protoc, in a process of its own that has a time limit.

protoc sees a temporary directory and the well-known types, and refuses imports that leave them.
"""

from __future__ import annotations

import re
import subprocess
import tempfile
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import grpc_tools
from google.protobuf.descriptor_pb2 import FileDescriptorSet

from kbroker.interpreter import module_command
from kbroker.registry.errors import Code, RegistryError

if TYPE_CHECKING:
    from .parsed import Imports

FILE_NAME: Final = "default"  # what Confluent's clients call the schema's own file
TIMEOUT_S: Final = 20.0
# Text that is printed from a descriptor can spell out a map's entry type, which protoc refuses.
# So the option passes through protoc as a reserved name.
_MAP_ENTRY: Final = re.compile(r"\boption\s+map_entry\s*=\s*true\s*;")
_LOG_LINE: Final = re.compile(r"(?m)^(WARNING: All log messages|W\d{4} ).*\n")
_MARK: Final = "kbroker_map_entry"
# Confluent's serializers import these without registering them.
_BUILT_IN: Final = {
    "confluent/meta.proto": """
        syntax = "proto3";
        package confluent;
        import "google/protobuf/descriptor.proto";
        message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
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
}


def compile_files(text: str, imports: Imports) -> list[Any]:
    """Return the FileDescriptorProto of each imported file, and last that of `text`.

    Raises ValueError if the text is invalid, and RegistryError if protoc cannot run.
    """
    for name, _ in imports:
        if name == FILE_NAME or set(name) & set("=:\n") or {"", ".", ".."} & set(name.split("/")):
            raise ValueError(f"reference '{name}' must be a relative path, such as a/b.proto.")
    text = _MAP_ENTRY.sub(f'reserved "{_MARK}";', text)
    try:
        with tempfile.TemporaryDirectory(prefix="kbroker-protoc-") as directory:
            files = _compile(Path(directory), {**_BUILT_IN, **dict(imports), FILE_NAME: text})
    except subprocess.TimeoutExpired:
        raise ValueError(f"protoc has not finished in {TIMEOUT_S:g} s.") from None
    except OSError as error:
        raise RegistryError(Code.STORE_FAILED, f"Cannot run protoc: {error}.") from error
    messages = list(files[-1].message_type)
    for message in messages:
        messages.extend(message.nested_type)
        if _MARK in message.reserved_name:
            message.reserved_name.remove(_MARK)
            message.options.map_entry = True
    return files


def _compile(directory: Path, texts: dict[str, str]) -> list[Any]:
    command = module_command(f"{grpc_tools.__name__}.protoc")
    for number, (name, text) in enumerate(texts.items()):
        # Users' names are only mapped to files, so they never become paths on disk.
        (directory / f"{number}.source").write_text(text, encoding="utf-8")
        command.append(f"--proto_path={name}={number}.source")
    command += [f"--proto_path=google/type={p}" for p in import_module("google.type").__path__]
    command += ["--include_imports", "--retain_options", "--descriptor_set_out=out", FILE_NAME]
    done = subprocess.run(
        command, cwd=directory, input=b"", capture_output=True, timeout=TIMEOUT_S, check=False
    )
    if done.returncode != 0:
        message = _LOG_LINE.sub("", done.stderr.decode(errors="replace")).strip()
        # Older releases of protoc name the file as it is imported, and newer ones as it is on disk.
        own_file = rf"(?m)^({FILE_NAME}|{len(texts) - 1}\.source):(?=\d)"
        raise ValueError(re.sub(own_file, "line ", message) or "protoc failed.")
    return list(FileDescriptorSet.FromString((directory / "out").read_bytes()).file)
