"""Adds the shared libraries that copies of native code need, such as OpenSSL and libpython.

The copies find them without a variable such as LD_LIBRARY_PATH, which the user's commands would
inherit. The operating system's own libraries stay out.
"""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import lief

# The C library must match the loader of the machine that runs the program.
C_LIBRARY = re.compile(r"(ld-.*|libc\.musl.*|lib(c|m|mvec|dl|pthread|rt|util|resolv|anl))\.so.*")


def add_shared_libraries(originals: dict[Path, Path], folder: Path) -> None:
    """Copy libraries into the interpreter's `folder`. `originals` has the source of each copy."""
    others: dict[str, Linux | MacOS | Windows] = {"darwin": MacOS(), "win32": Windows()}
    system = others.get(sys.platform, Linux())
    # A wheel's modules find the libraries of that wheel by themselves. On Windows, one may not.
    included = {each.resolve() for each in originals.values() if sys.platform != "win32"}
    pending = [(copy, each) for copy, each in originals.items() if system.is_native(each)]
    for copy, original in pending:
        found = system.find_libraries(original)
        needed = {name: path for name, path in found.items() if path.resolve() not in included}
        for name, path in needed.items():
            if not (target := folder / name_of_copy(name)).exists():
                shutil.copyfile(path, target)
                pending.append((target, path))
        if needed:
            system.redirect(copy, list(needed), os.path.relpath(folder, copy.parent))


def name_of_copy(library: str) -> str:
    # The framework Python would collide with the interpreter on a disk that ignores case.
    name = Path(library).name
    return f"{name}.dylib" if ".framework/" in library else name


class Linux:
    def is_native(self, path: Path) -> bool:
        return bool(lief.is_elf(str(path)))

    def find_libraries(self, path: Path) -> dict[str, Path]:
        """Return the file of each library that `path` names, as the loader would find it."""
        # musl's ldd fails on a module, whose symbols only the interpreter has, but still lists all.
        listing = subprocess.run(["ldd", path], capture_output=True, check=False).stdout
        found = dict(re.findall(r"(?m)^\s*(\S+) => (/.*) \(0x", os.fsdecode(listing)))
        names = [each for each in lief.ELF.parse(path).libraries if not C_LIBRARY.fullmatch(each)]
        return {name: Path(found[name]) for name in names if name in found}

    def redirect(self, path: Path, names: list[str], relative: str) -> None:
        """Make `path` look for libraries in the folder `relative`, before LD_LIBRARY_PATH."""
        binary, tags = lief.ELF.parse(path), lief.ELF.DynamicEntry.TAG
        folders = [f"$ORIGIN/{relative}"]
        for tag in (tags.RPATH, tags.RUNPATH):
            if entry := binary.get(tag):
                folders += [each for each in entry.paths if each.startswith("$")]
                binary.remove(tag)
        binary.add(lief.ELF.DynamicEntryRpath(folders))
        binary.write(path)


class MacOS:
    def is_native(self, path: Path) -> bool:
        return bool(lief.is_macho(str(path)))

    def find_libraries(self, path: Path) -> dict[str, Path]:
        found = {}
        for binary in (universal := lief.MachO.parse(path)):
            for library in binary.libraries:
                name = library.name
                is_own_name = library.command == lief.MachO.LoadCommand.TYPE.ID_DYLIB
                if is_own_name or name.startswith(("/usr/lib/", "/System/")):
                    continue
                places = [name, *(name.replace("@rpath", each.path) for each in binary.rpaths)]
                here = str(path.resolve().parent)
                files = (re.sub("^@(loader|executable)_path", here, each) for each in places)
                if file := next(filter(os.path.isfile, files), None):
                    found[name] = Path(file)
        del universal  # it owns the binaries, so it had to live until here
        return found

    def redirect(self, path: Path, names: list[str], relative: str) -> None:
        changes = []
        for name in names:
            changes += ["-change", name, f"@loader_path/{relative}/{name_of_copy(name)}"]
        subprocess.run(["install_name_tool", *changes, path], check=True)
        subprocess.run(["codesign", "--force", "--sign", "-", path], check=True)


class Windows:
    def is_native(self, path: Path) -> bool:
        return path.suffix.lower() in (".dll", ".exe", ".pyd")

    def find_libraries(self, path: Path) -> dict[str, Path]:
        prefix, packages = Path(sys.base_prefix), Path(sysconfig.get_path("platlib"))
        folders = [prefix, prefix / "Library/bin", packages / "pywin32_system32"]
        system = Path(os.environ["SYSTEMROOT"], "System32")
        found = {}
        for name in lief.PE.parse(path).libraries:
            # Microsoft's C++ runtime is in System32 only if some program has installed it.
            is_runtime = name.lower().startswith(("msvcp", "vcruntime"))
            files = (each / name for each in (*folders, *([system] if is_runtime else [])))
            if file := next(filter(Path.is_file, files), None):
                found[name] = file
        return found

    def redirect(self, path: Path, names: list[str], relative: str) -> None:
        """Do nothing, since Windows looks in the interpreter's folder by itself."""
