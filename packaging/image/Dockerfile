# kbroker with the layout and the scripts of apache/kafka and confluentinc/cp-kafka.
# Build it from the repository's root, or with packaging/image/build.

# Any Debian or Ubuntu image whose python3 is 3.14 or later and has the module venv.
ARG BASE=python:3.14-slim

# A stage of its own, so that the libraries are installed again only if these lists change.
FROM ${BASE} AS requirements
COPY pyproject.toml packaging/versions.txt /
# Any value chooses the newest versions. With a new value, such as the time, they are installed again.
ARG NEWEST=
RUN [ -z "$NEWEST" ] || echo "# $NEWEST" > /versions.txt
RUN python3 -c 'import tomllib; \
project = tomllib.load(open("/pyproject.toml", "rb"))["project"]; \
optional = project["optional-dependencies"]; \
extras = [optional[x] for x in optional if f"kbroker[{x}]" in optional["all"]]; \
print(*(x for x in sum(extras, project["dependencies"]) if not x.startswith("kbroker")), sep="\n")' \
    > /requirements.txt \
    && python3 -c 'import tomllib; \
print(*tomllib.load(open("/pyproject.toml", "rb"))["build-system"]["requires"], sep="\n")' \
    > /build-requirements.txt

# The optional secrets are for a private package index. No layer keeps them.
FROM ${BASE} AS libraries
# The compiler is for the record scanner, and stays out of the image. Debian packages Python's headers apart.
RUN headers=$(python3 -c 'import sysconfig; print(sysconfig.get_path("include"))') \
    && apt-get update -q \
    && apt-get install -q -y --no-install-recommends gcc libc6-dev $([ -e "$headers/Python.h" ] || echo libpython3-dev)
COPY --from=requirements /requirements.txt /build-requirements.txt /versions.txt /
RUN --mount=type=secret,id=pip,target=/etc/pip.conf --mount=type=secret,id=ca,target=/etc/pip-ca.pem \
    python3 -m venv /build \
    && python3 -m venv --without-pip /opt/kbroker \
    && pip="/build/bin/pip --quiet --no-cache-dir --disable-pip-version-check" \
    && $pip install --no-compile -c /versions.txt -r /build-requirements.txt \
    && $pip --python /opt/kbroker/bin/python install --no-compile -c /versions.txt -r /requirements.txt \
    && cd /opt/kbroker/lib/*/site-packages \
    # The libraries' own tests, and the 12 MB of zstandard's backend for PyPy.
    && rm -rf ./*/tests ./*/_tests trio/_core/_tests zstandard/_cffi.* \
    && python3 -m compileall -q -j 0 /opt/kbroker/lib

FROM libraries AS program
COPY LICENSE README.md pyproject.toml /source/
COPY compat /source/compat
COPY controller /source/controller
COPY storage /source/storage
COPY wire /source/wire
COPY kbroker /source/kbroker
COPY packaging/python /source/packaging/python
COPY packaging/image /source/image
RUN pip="/build/bin/pip --quiet --no-cache-dir --disable-pip-version-check" \
    && KBROKER_COMPILE=always $pip wheel --no-index --no-deps --no-build-isolation --wheel-dir /wheel /source \
    && $pip --python /opt/kbroker/bin/python install --no-index --no-deps --no-compile \
        --no-warn-script-location --root /out /wheel/*.whl \
    && python3 -m compileall -q -j 0 -s /out -p / /out/opt/kbroker/lib \
    && cp -r /source/image/root/. /out/ \
    && PYTHONPATH="$(echo /out/opt/kbroker/lib/*/site-packages)" \
        sh /source/image/install-scripts /out /opt/kbroker/bin/python \
    && cd /out \
    && ln -s /opt/kbroker/bin/kbroker usr/local/bin/ \
    && for name in kafka-server-start zookeeper-server-start; do \
        for directory in usr/bin opt/kafka/bin opt/bitnami/kafka/bin; do \
            ln -s /usr/bin/$name $directory/$name.sh || exit; \
        done; \
    done \
    && ln -s /opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh . \
    && ln -s /opt/bitnami/scripts/kafka/entrypoint.sh __cacert_entrypoint.sh \
    && for name in bitnami log os validations; do \
        ln -s libkafka.sh opt/bitnami/scripts/lib$name.sh || exit; \
    done \
    && cp etc/kafka/docker/configure etc/kafka/docker/configureDefaults \
    && cp etc/kafka/docker/configure etc/confluent/docker/configureDefaults \
    && cp etc/confluent/docker/bash-config etc/kafka/docker/ \
    && mkdir opt/kafka/data opt/kafka/logs opt/bitnami/kafka/logs \
    && chmod -R u=rwX,go=rX . \
    && chmod 755 etc/*/docker/* opt/bitnami/scripts/kafka/* usr/bin/*-server-start \
        usr/bin/start-kafka.sh usr/local/bin/sh \
    # Testcontainers and start scripts write here. The group root is for platforms that choose the user.
    && chown -hR 1000:0 etc/kafka etc/confluent opt/kafka opt/bitnami/kafka \
    && chmod -R g+w etc/kafka etc/confluent opt/kafka opt/bitnami/kafka
COPY packaging/smoke_test.py /check/
RUN chmod -R a+rX /check

FROM ${BASE}
RUN if ! (command -v busybox && command -v curl && command -v jq && command -v nc); then \
        apt-get update -q \
        && apt-get install -q -y --no-install-recommends busybox curl jq netcat-openbsd \
        && rm -rf /var/lib/apt/lists/* /var/cache/apt/*; \
    fi \
    # Health checks and start scripts call these. Apache's image has them from BusyBox too.
    && for name in ifconfig ip killall netstat nslookup ping ps route telnet unzip vi wget; do \
        command -v $name || ln -s "$(command -v busybox)" /usr/bin/$name || exit; \
    done \
    # The official Python images have no bytecode, and compiling it would slow down every start.
    && python3 -m compileall -q -j 0 \
        -x '/(site-packages|config-[^/]*|ensurepip|idlelib|pydoc_data|test|tkinter|turtledemo)/' \
        "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" \
    && groupadd --non-unique --gid 1000 appuser \
    && useradd --non-unique --uid 1000 --gid 1000 --groups 0 --shell /bin/bash appuser \
    && install -d -o 1000 -g 0 -m 775 /home/appuser /etc/kafka /etc/kafka/secrets /mnt/shared/config \
        /var/lib/kafka /var/log/kafka /bitnami /bitnami/kafka /data /kafka \
    # Docker gives a new volume the owner and mode of the directory that it covers, or else root's.
    && install -d -o 1000 -g 0 -m 770 /var/lib/kafka/data /bitnami/kafka/data /tmp/kafka-logs \
        /tmp/kraft-combined-logs \
    # Apache's working directory is /, so health checks say ./opt/kafka/bin/kafka-topics.sh.
    && ln -s /opt /home/appuser/opt \
    # Scripts for Confluent's image expect sh to be bash. Dash would also drop variables such as
    # KAFKA_LISTENER_NAME_A_SCRAM-SHA-256_SASL_JAAS_CONFIG.
    && ln -sf bash /bin/sh
COPY --from=libraries /opt/kbroker /opt/kbroker
COPY --from=program /out /

ENV KAFKA_HOME=/opt/kafka KBROKER_HTTP_HOST=0.0.0.0 LANG=C.UTF-8
USER 1000
WORKDIR /home/appuser
# An image that fails here gets no tag.
RUN --mount=type=bind,from=program,source=/check,target=/check \
    python3 /check/smoke_test.py /usr/local/bin/kbroker
EXPOSE 9092
VOLUME ["/etc/kafka/secrets", "/mnt/shared/config", "/var/lib/kafka/data"]
HEALTHCHECK --interval=2s --start-period=2m --retries=5 CMD ["/etc/kafka/docker/health"]
# There is no ENTRYPOINT, because Testcontainers replaces the command with a shell's.
CMD ["/etc/kafka/docker/run"]
