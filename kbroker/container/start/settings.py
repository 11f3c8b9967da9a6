"""Merges a file, the variables and the image's defaults into the options of a kbroker command."""

import os
from typing import TYPE_CHECKING, NamedTuple

from kbroker.config.files.properties import load_properties
from kbroker.local.cluster.layout import of_release
from kbroker.local.variables.environment import read_environment

from .defaults import image_defaults
from .stock_files import edits, stock_keys, stock_settings

if TYPE_CHECKING:
    from collections.abc import Mapping


class Settings(NamedTuple):
    """All keys of a node, and the options that give them to a command that reads the variables."""

    keys: dict[str, str]
    options: list[str]


def settings_of(
    file: str | None, overrides: Mapping[str, str], *, is_chosen: bool = True
) -> Settings:
    """Merge the file, the variables and `overrides`, in that order. Raises ConfigError.

    Of a stock file that the user has neither named nor mounted, only the edits count.
    """
    is_stock = file is not None and stock_settings(file) is not None
    of_file = {} if file is None else load_properties(file)
    of_variables = read_environment(os.environ, of_file | dict(overrides)).settings
    if file is not None and is_stock:
        stock = stock_keys(file, of_variables, overrides) if is_chosen else {}
        of_file = of_release(stock, {**of_file, **of_variables, **overrides}) | edits(file)
    keys = {**of_file, **of_variables, **overrides}
    defaults = of_release(image_defaults(keys), keys)
    options = [] if file is None or is_stock else [f"--config={file}"]
    stock = {key: text for key, text in of_file.items() if is_stock and key not in of_variables}
    options += [f"--set={key}={text}" for key, text in {**stock, **overrides, **defaults}.items()]
    return Settings(keys | defaults, options)
