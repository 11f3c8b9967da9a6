"""Builds six correct services, and gives for each the keys of its `drill.toml`.

Each reads the topic `orders`, keeps its framework's default timeouts, and runs in any folder.
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from kbroker.compat import apache
from kbroker.testing import broker
from tests.interop.chaos.programs import JVM
from tests.interop.foreign import environments
from tests.kit.jars import streams_libs

from . import postgres, servers

HERE = Path(__file__).parent
ORDER_COUNT = 30
SPRING = (
    ("org.springframework.boot", "spring-boot-starter-kafka", "4.2.1"),
    ("org.springframework.boot", "spring-boot-starter-jdbc", "4.2.1"),
    ("org.postgresql", "postgresql", "42.7.15"),
    ("org.slf4j", "slf4j-api", "2.0.20"),  # Spring Boot does not start with the older one
)
PYTHON_PACKAGES = ("confluent-kafka==2.12.2", "psycopg[binary]==3.3.11")
KAFKA_PYTHON = ("kafka-python==3.0.13", *environments.CODEC_LIBRARIES)
DATABASE = "shop_{job}"
TABLE = "create table invoices (id text primary key, cents int)"


def write_seed(folder, *, has_ids=False):
    """Write the topics and the orders of six customers to a file, and return its path."""
    lines = [{"topic": name, "partitions": 3} for name in ("orders", "invoices")]
    for number in range(ORDER_COUNT):
        name, fresh = ("o{{id}}", "-{{round}}") if has_ids else (f"o{number:02}", "")
        order = json.dumps({"id": name, "cents": 100 + number})
        lines.append({"topic": "orders", "key": f"customer-{number % 6}{fresh}", "value": order})
    path = folder / "orders.jsonl"
    path.write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    return path


def with_orders(service):
    """Return a service and its seed as a program for the runner."""

    @contextmanager
    def prepared(folder):
        with service(folder=folder) as keys:
            yield {"service": True, "seed": write_seed(folder, has_ids=True)} | keys

    return prepared


@contextmanager
def spring_kafka(folder):
    libs = apache.jars(environments.CACHE / f"spring-kafka-jdbc-{SPRING[0][2]}", SPRING)
    quiet = "--logging.level.org.apache.kafka=warn"
    with _invoices() as (url, arguments):
        variables = {"URL": f"jdbc:postgresql://{{db}}{url.path}?{url.query}"}
        variables |= {"USERNAME": url.username, "PASSWORD": url.password}
        env = {f"SPRING_DATASOURCE_{name}": text for name, text in variables.items()}
        values = {"db": arguments["link"]["db"], "job": 1}
        direct = {name: text.format_map(values) for name, text in env.items()}
        subprocess.run(arguments["setup"].format_map(values), shell=True, check=True)
        command = [*java(HERE / "spring", libs, direct), quiet]
        yield {"command": command, "env": env, "ordered": True, **arguments}


@contextmanager
def kafka_streams(folder):
    command = java(HERE / "streams", streams_libs())
    # RocksDB unpacks its library at each start, and a killed process leaves it behind.
    yield {
        "command": command,
        "env": dict.fromkeys(["STATE_DIR", "ROCKSDB_SHAREDLIB_DIR"], "state/{job}/{instance}"),
        "setup": "rm -rf state/{job} && mkdir -p state/{job}/1 state/{job}/2",
        "expect": "exactly-once",
        "ordered": True,
    }


@contextmanager
def kafkajs(folder):
    lock_file = environments.NODE_PROGRAMS / "package-lock.json"
    sources = [HERE / "js/billing.js"]
    built = environments.built("drills-js", sources, environments.install_js, lock_file)
    with servers.redis() as port:
        yield {
            "command": ["node", built / "billing.js"],
            "link": {"cache": f"127.0.0.1:{port}"},
            "env": {"REDIS_URL": "redis://{cache}/{job}"},
            "setup": f"redis-cli -p {port} -n {{job}} flushdb",
            "results": f"redis-cli -p {port} -n {{job}} smembers orders",
            "ordered": True,
        }


@contextmanager
def franz_go(folder):
    lock_file = environments.GO_MODULE / "go.sum"
    sources = [HERE / "go/billing.go"]
    built = environments.built("drills-go", sources, environments.build_go, lock_file)
    with _mailer(folder) as arguments:
        yield {"command": [built / "applications"], "results": "cat posted-{job}.txt", **arguments}


@contextmanager
def confluent_kafka(folder):
    python = environments.virtualenv("{}.{}".format(*sys.version_info), *PYTHON_PACKAGES)
    with _invoices() as (url, arguments):
        yield {
            "command": [python, HERE / "python/billing.py"],
            "env": {"DATABASE_URL": url.geturl().replace(arguments["link"]["db"], "{db}")},
            "expect": "exactly-once",
            **arguments,
        }


@contextmanager
def kafka_python(folder):
    python = environments.virtualenv("{}.{}".format(*sys.version_info), *KAFKA_PYTHON)
    with _mailer(folder) as arguments:
        yield {
            "command": [python, HERE / "python/with_kafka_python.py"],
            "results": "awk '!seen[$0]++' posted-{job}.txt",  # a mailer that ignores repeats
            "expect": "exactly-once",
            **arguments,
        }


@contextmanager
def _mailer(folder):
    """Run an HTTP server that logs to `posted-JOB.txt`, and yield the arguments for it."""
    with servers.http_log(folder / "posted-") as port:
        yield {
            "link": {"mailer": f"127.0.0.1:{port}"},
            "env": {"MAILER_URL": "http://{mailer}/?{job}.txt"},
            "setup": ": >posted-{job}.txt",
            "ordered": True,
        }


@contextmanager
def _invoices():
    """Run PostgreSQL, and yield the URL of a job's database with the arguments for it."""
    with postgres.postgres() as text:
        psql = [postgres.program("psql"), "--no-psqlrc", "--quiet", "-At"]
        url = urlsplit(text)._replace(path=f"/{DATABASE}")
        # A killed service may still have a connection.
        steps = [f"drop database if exists {DATABASE} (force)", f"create database {DATABASE}"]
        steps += [rf"\connect {DATABASE}", TABLE]
        arguments = {
            "link": {"db": f"{url.hostname}:{url.port}"},
            "setup": shlex.join([*psql, text, *(f"--command={each}" for each in steps)]),
            "results": shlex.join([*psql, url.geturl(), "-c", "select id, cents from invoices"]),
        }
        yield url, arguments


def java(home, libs, variables=None):
    """Build the `Billing.java` of a folder once, and return the command that runs it."""
    sources, build = [home / "Billing.java"], partial(_build_java, libs, variables or {})
    folder = environments.built(f"drills-{home.name}", sources, build, libs.parent / "pom.xml")
    return _java_command(libs, folder, f"-XX:SharedArchiveFile={folder / 'classes.jsa'}")


def _java_command(libs, folder, archive_flag):
    path = os.pathsep.join(map(str, [folder / "billing.jar", *sorted(libs.glob("*.jar"))]))
    return [*JVM, archive_flag, "-Djava.io.tmpdir=.", "-cp", path, "billing.Billing"]


def _build_java(libs, variables, sources, folder):
    """Build a jar, and run it once to make an archive of its classes, which shortens each start."""
    flags, classes = [f"-J{flag}" for flag in apache.SHORT_RUN], folder / "classes"
    javac = ["javac", *flags, "-proc:none", "-cp", f"{libs}/*", "-d", classes, *sources]
    subprocess.run(javac, check=True)
    subprocess.run(["jar", *flags, "-cf", folder / "billing.jar", "-C", classes, "."], check=True)
    command = _java_command(libs, folder, f"-XX:ArchiveClassesAtExit={folder / 'classes.jsa'}")
    run_once(command, variables)


def run_once(command, variables, group="billing"):
    """Run a service until its group has committed all orders, and stop it with SIGTERM."""
    with tempfile.TemporaryDirectory() as work, broker(seed=write_seed(Path(work))) as kafka:
        names = ("KAFKA_BOOTSTRAP_SERVERS", "SPRING_KAFKA_BOOTSTRAP_SERVERS")
        environment = os.environ | variables | dict.fromkeys(names, kafka.bootstrap)
        with subprocess.Popen(command, cwd=work, env=environment) as service:
            try:
                kafka.wait.offset("orders", ORDER_COUNT, group=group, timeout=300)
            finally:
                service.terminate()
