# Build from the root of the source tree:  docker build -f packaging/docker/Dockerfile -t localhost/ringfort .
ARG BASE=docker.io/library/debian:12-slim

FROM docker.io/mambaorg/micromamba:2 AS conda
USER root
COPY tools/toolchain.sh /
RUN /toolchain.sh /opt/toolchain

# With `--build-context toolchain=DIRECTORY`, a directory that tools/toolchain.sh has filled replaces this stage.
FROM scratch AS toolchain
COPY --from=conda /opt/toolchain /

FROM $BASE AS build
COPY --from=toolchain / /opt/toolchain
COPY . /src
RUN PATH=/opt/toolchain/commands:$PATH /src/dev package

# With `--build-context package=DIRECTORY`, the package in that directory replaces this stage, and nothing is compiled.
FROM scratch AS package
COPY --from=build /src/build/release/ringfort_*.deb /

FROM $BASE
COPY --from=package /ringfort_*.deb /tmp/
# The user has a fixed id, which volumes and security contexts can refer to.
RUN groupadd --gid 10001 ringfort \
 && useradd --uid 10001 --gid 10001 --home-dir /var/lib/ringfort --shell /usr/sbin/nologin ringfort \
 && export DEBIAN_FRONTEND=noninteractive \
 && apt-get update \
 && apt-get upgrade -y \
 && apt-get install -y --no-install-recommends /tmp/ringfort_*.deb redis-tools rclone age ca-certificates \
 && install -d -m 700 -o ringfort -g ringfort /etc/ringfort/secrets \
 && apt-get clean \
 && rm -rf /tmp/ringfort_*.deb /var/lib/apt/lists/*
USER 10001:10001
# Subcommands such as bug-report write to the working directory. The volume is writable even if the root is read-only.
WORKDIR /var/lib/ringfort
VOLUME /var/lib/ringfort
EXPOSE 6379 7379 8379 8379/udp 9379
ENTRYPOINT ["ringfort"]
CMD ["server", "-c", "/etc/ringfort/ringfort.conf"]
