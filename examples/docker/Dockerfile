# Two images: azimuth alone, and azimuth with a stock server. Build from the repository's root:
#   DOCKER_BUILDKIT=1 docker build -t azimuth -f examples/docker/Dockerfile .
#   DOCKER_BUILDKIT=1 docker build -t azimuth-redis --target azimuth-redis -f examples/docker/Dockerfile .
ARG BASE=debian:trixie-slim
# The image that compiles: GCC 16 on the same Debian as BASE, which provides the libraries for both.
ARG COMPILER=gcc:16-trixie
# The stage that provides the binary. BINARY=prebuilt takes build/release/azimuth, compiled on BASE's Debian.
ARG BINARY=build
# For azimuth-redis: an official image of Redis or Valkey, on Debian or Alpine.
ARG SERVER=redis:8.8
# For azimuth-redis: where its azimuth comes from. The image of a release has a static one, so nothing is compiled.
ARG AZIMUTH=bundle

FROM ${COMPILER} AS build
# Debian 13 has CMake 4.4 only in its backports.
RUN sed -i 's/^Suites: trixie /&trixie-backports /' /etc/apt/sources.list.d/debian.sources \
 && apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends cmake/trixie-backports cmake-data/trixie-backports
# The list of packages first: this layer is made again only when the list changes.
COPY tests/packages.sh /src/tests/packages.sh
RUN . /src/tests/packages.sh \
 && azimuth_install $AZIMUTH_BUILD_PACKAGES \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# A prebuilt binary in the context must not pass for this build's.
RUN rm -rf build \
 && cmake --preset release -DAZIMUTH_TESTS=OFF \
 && cmake --build --preset release --target azimuth \
 && strip build/release/azimuth

FROM scratch AS prebuilt
COPY --chmod=0755 build/release/azimuth /src/build/release/azimuth

FROM ${BINARY} AS binary

FROM ${BASE} AS alone
COPY tests/packages.sh /tmp/packages.sh
RUN . /tmp/packages.sh \
 && apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(azimuth_runtime_packages) \
 && rm -rf /var/lib/apt/lists/* /tmp/packages.sh \
 && groupadd --gid 65532 azimuth \
 && useradd --uid 65532 --gid 65532 --no-create-home --shell /usr/sbin/nologin azimuth \
 && install -d -o azimuth -g azimuth -m 0750 /var/lib/azimuth
COPY --from=binary /src/build/release/azimuth /usr/local/bin/azimuth
COPY examples/docker/azimuth.toml /etc/azimuth/azimuth.toml
COPY --chmod=0755 examples/docker/drain.sh /usr/local/bin/azimuth-drain

# A number, so that Kubernetes' runAsNonRoot can see that it is not root.
USER 65532:65532
EXPOSE 6380 9380
# SIGTERM, docker's default, drains: replies under way are finished, then azimuth exits 0.
HEALTHCHECK --interval=5s --timeout=3s --start-period=10s --retries=3 \
  CMD ["azimuth", "status", "--addr", "127.0.0.1:9380"]
ENTRYPOINT ["azimuth"]
CMD ["run", "--config", "/etc/azimuth/azimuth.toml"]

# The server's image has another libc, so the binary takes its loader and its libraries along. An RPATH, unlike a RUNPATH,
# also holds for the libraries' own needs.
FROM alone AS bundling
USER root
RUN apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends patchelf \
 && binary=/usr/local/bin/azimuth libraries=/usr/local/lib/azimuth \
 && mkdir $libraries \
 && ldd $binary | grep -o '/[^ ]*' | xargs cp -L -t $libraries \
 && patchelf --set-interpreter $libraries/ld-linux* --force-rpath --set-rpath $libraries $binary

FROM scratch AS bundle
COPY --from=bundling /usr/local/bin /usr/local/bin
COPY --from=bundling /usr/local/lib/azimuth /usr/local/lib/azimuth

FROM ${AZIMUTH} AS portable

FROM ${SERVER} AS azimuth-redis
COPY --from=portable /usr/local /usr/local
COPY examples/docker/redis.toml /etc/azimuth/azimuth.toml
COPY --chmod=0755 examples/docker/entrypoint.sh /usr/local/bin/azimuth-entrypoint
# The links come before the real programs on the PATH, so that `sh -c "redis-server ..."` gets azimuth too.
RUN azimuth help wrap >/dev/null \
 && chmod 0644 /etc/azimuth/azimuth.toml \
 && mkdir -p /opt/azimuth \
 && ln -s /usr/local/bin/azimuth-entrypoint /opt/azimuth/azimuth \
 && ln -s /usr/local/bin/azimuth-entrypoint /opt/azimuth/redis-server \
 && ln -s /usr/local/bin/azimuth-entrypoint /opt/azimuth/valkey-server
ENV PATH=/opt/azimuth:$PATH
# The check fails while Redis loads, and Swarm replaces an unhealthy container. So the start period must outlast the load of
# tens of gigabytes. It ends with the first check that passes.
HEALTHCHECK --interval=5s --timeout=3s --start-period=1h --retries=3 CMD ["azimuth", "status", "--ready"]
ENTRYPOINT ["azimuth-entrypoint"]
CMD ["redis-server"]

# The last stage is the one that is built without --target.
FROM alone
