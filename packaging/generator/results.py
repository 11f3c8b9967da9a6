"""Keeps the libraries' signatures from changing when a result gains or loses a field.

A method returns nothing for a result without fields, and the field itself for a result with one.
So `unwrapped.json` records those results, and they must stay as they are.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from model import Model

RECORD = Path(__file__).with_name("unwrapped.json")


def render(model: Model) -> dict[str, str]:
    rows = [
        f'  "{path}": {json.dumps(names)}'
        for path, names in _field_names(model).items()
        if len(set(names) - {"warnings"}) <= 1
    ]
    return {f"generator/{RECORD.name}": "{\n" + ",\n".join(rows) + "\n}\n"}


def breaking_changes(model: Model) -> list[str]:
    """Describe each recorded result that has changed."""
    now = _field_names(model)
    return [
        f"The result of {path} must keep the fields {names}, but has {now.get(path)}. That would "
        "change a signature in the libraries, so add another operation instead. "
        f"If no release has this one, delete its line in packaging/generator/{RECORD.name}."
        for path, names in json.loads(RECORD.read_text(encoding="utf-8")).items()
        if now.get(path) != names
    ]


def _field_names(model: Model) -> dict[str, list[str]]:
    return {
        each.path: [field.name for field in each.result.fields] if each.result else []
        for each in model.operations
    }
