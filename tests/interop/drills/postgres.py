"""A temporary PostgreSQL server on a free port of the loopback interface."""

import os
import pwd
import secrets
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from kbroker.compat.kit.ports import free_ports
from tests.interop.foreign.environments import EnvironmentMissing


def program(name):
    """Return the path of a program of PostgreSQL. Debian keeps the server's out of PATH."""
    found = shutil.which(name) or max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"), default="")
    if not found:
        raise EnvironmentMissing(f"needs PostgreSQL, but {name} is not on the path")
    return str(found)


@contextmanager
def postgres():
    """Run a server, and yield the URL of its database."""
    # Not in pytest's temporary folders, which another user cannot enter.
    with tempfile.TemporaryDirectory(prefix="kbroker-postgres-") as folder:
        user = {}
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root
            nobody = pwd.getpwnam("nobody")
            user = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
            os.chown(folder, nobody.pw_uid, nobody.pw_gid)

        def run(name, *words):
            command = [program(name), "--pgdata=data", *words]
            subprocess.run(command, cwd=folder, check=True, umask=0o077, **user)

        password = secrets.token_hex()
        Path(folder, "password").write_text(password)
        Path(folder, "password").chmod(0o644)
        run("initdb", "--no-sync", "--username=billing", "--auth=md5", "--pwfile=password")
        [port] = free_ports(1)
        options = f"-h 127.0.0.1 -p {port} -k '' -c fsync=off"
        run("pg_ctl", "start", "--wait", f"--options={options}")
        try:
            yield f"postgresql://billing:{password}@127.0.0.1:{port}/postgres?sslmode=disable"
        finally:
            run("pg_ctl", "stop", "--mode=immediate")
