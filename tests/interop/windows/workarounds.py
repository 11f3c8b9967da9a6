"""What Wine lacks. This file becomes `sitecustomize.py` of the Python that runs under Wine."""

import sys


class _TrioFinder:
    """Patches Trio when it is imported, so that a process without it starts no slower."""

    NAME = "trio._core._io_windows"

    def find_spec(self, name, path, target=None):
        if name != self.NAME:
            return None
        others = (each for each in sys.meta_path if each is not self)
        spec = next(filter(None, (each.find_spec(name, path, target) for each in others)))
        execute = spec.loader.exec_module

        def execute_and_patch(module):
            execute(module)
            # Trio looks for layered socket providers with SIO_BSP_HANDLE_SELECT, which Wine lacks.
            base_handle = module._get_underlying_socket
            module._get_underlying_socket = lambda sock, which=None: base_handle(sock)

        spec.loader.exec_module = execute_and_patch
        return spec


sys.meta_path.insert(0, _TrioFinder())
