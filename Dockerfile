# One raftkafka node, configured by KAFKA_* variables like the apache/kafka image. See docs/get-started/containers.md.
# This file uses no feature of BuildKit, so that the classic builder can build it too.
FROM python:3.14-slim AS build
COPY pyproject.toml requirements.lock README.md LICENSE NOTICE /usr/src/raftkafka/
COPY raftkafka /usr/src/raftkafka/raftkafka
COPY cluster /usr/src/raftkafka/cluster
COPY configs /usr/src/raftkafka/configs
COPY examples /usr/src/raftkafka/examples
COPY jepsen_like /usr/src/raftkafka/jepsen_like
RUN python -m venv /opt/kafka/venv \
    && /opt/kafka/venv/bin/python -m pip install --only-binary :all: --constraint /usr/src/raftkafka/requirements.lock /usr/src/raftkafka \
    && /opt/kafka/venv/bin/python -m raftkafka.tools.scripts /opt/kafka/bin /opt/kafka/venv/bin/raftkafka

FROM python:3.14-slim
COPY --from=build /opt/kafka /opt/kafka
COPY docker /opt/kafka/docker
RUN sh /opt/kafka/docker/install
# The image's small nc and netstat come last, so that they do not hide the real commands if a derived image installs those.
ENV PATH=/opt/kafka/bin:/opt/kafka/venv/bin:$PATH:/opt/kafka/fallback
USER appuser
VOLUME /var/lib/kafka/data
EXPOSE 9092
CMD ["/opt/kafka/docker/start"]
