"""Recognizes a schema in the text that releases up to 0.4.0 printed from protoc's descriptor."""

import re
from typing import TYPE_CHECKING

from .parser import parse_file
from .text import file_text
from .tree import Option

if TYPE_CHECKING:
    from .tree import Block


def are_same_for_earlier_releases(given: str, stored: str) -> bool:
    """Compare two normalized texts without the details that those releases printed differently."""
    ours, theirs = (parse_file(each, is_stored=True) for each in (given, stored))
    # They kept the custom options of a descriptor, which its canonical text lacks.
    has_custom = any(_is_foreign(each) for options in _option_lists(ours) for each in options)
    for file in (ours, theirs):
        for options in _option_lists(file):
            options[:] = [each for each in options if has_custom or not _is_foreign(each)]
            for _, value, _, _ in options:
                if isinstance(value, dict) and isinstance(params := value.get("params"), list):
                    params.sort(key=repr)
        for block in _blocks(file):
            for field in block.fields:
                usual = Option("json_name", re.sub(r"_+(.?)", lambda m: m[1].upper(), field.name))
                field.options = [each for each in field.options if each != usual]
    return file_text(ours) == file_text(theirs)


def _blocks(file: Block) -> list[Block]:
    blocks = [file]
    for block in blocks:
        blocks.extend(block.blocks)
    return blocks


def _option_lists(file: Block) -> list[list[Option]]:
    found = []
    for block in _blocks(file):
        found += [block.options, *(each.options for each in block.fields)]
        found += [each.options for each in block.methods]
    return found


def _is_foreign(option: Option) -> bool:
    return option.is_custom and not option.name.startswith("confluent.")
