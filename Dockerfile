# The product image: operator, node and projections, for Kubernetes.
#
#   docker build -t bizra .                                        builds from source
#   docker buildx build --platform linux/amd64,linux/arm64 ...     builds for both architectures
#   buildah bud --build-arg BINARIES=prebuilt ...                  uses the context's prebuilt/ and ca-certificates.crt
#   ... --build-arg BASE_IMAGE=...                                 uses another base with glibc and libstdc++
#   ... --build-arg BIZRA_COMMIT=...                               names the commit if the context is not a Git clone
#   ... --target tools --output DIRECTORY                          writes the command-line tools instead of an image
#
# Needs BuildKit or buildah. The last stage runs no command, so the base image needs no shell or tools.
ARG BASE_IMAGE=debian:bookworm-slim
ARG BUILDER_IMAGE=rust:1.100-bookworm
# source or prebuilt
ARG BINARIES=source

# Runs on the build machine's architecture, and cross-compiles for the other one.
FROM --platform=$BUILDPLATFORM ${BUILDER_IMAGE} AS builder
# RocksDB is C++, and its bindings are generated with clang.
RUN apt-get update && apt-get install -y --no-install-recommends clang cmake git libclang-dev make rsync
WORKDIR /source
COPY . .

FROM --platform=$BUILDPLATFORM builder AS binaries-source
ARG TARGETARCH
ARG BIZRA_COMMIT
# The caches keep the downloaded and compiled dependencies, including RocksDB, between builds. The lock protects both.
RUN --mount=type=cache,id=bizra-build,target=/cache,sharing=locked \
    --mount=type=cache,id=bizra-registry,target=/usr/local/cargo/registry \
    image/build-cached.sh /cache /programs $TARGETARCH

# A release ships the image's program and the kubectl plugin. The builder's glibc is the oldest that they are sure to run
# with, so a new builder also changes GLIBC_OLDEST in scripts/release.sh, and docs/install.md.
# This stage does not extend the previous one, because buildah 1.28 hangs if one build locks a cache twice.
FROM --platform=$BUILDPLATFORM builder AS tools-source
ARG TARGETARCH
ARG BIZRA_COMMIT
RUN --mount=type=cache,id=bizra-build,target=/cache,sharing=locked \
    --mount=type=cache,id=bizra-registry,target=/usr/local/cargo/registry \
    image/build-cached.sh /cache /programs $TARGETARCH && \
    PROGRAM=kubectl-bizra image/build-cached.sh /cache /programs $TARGETARCH

FROM scratch AS tools
COPY --from=tools-source /programs /

FROM scratch AS binaries-prebuilt
COPY prebuilt /programs
COPY ca-certificates.crt /etc/ssl/certs/

# buildah 1.28 ignores the default of an ARG when it determines which stages to build.
FROM binaries-${BINARIES:-source} AS binaries

FROM ${BASE_IMAGE}
ARG VERSION=0.3.0
LABEL org.opencontainers.image.title="bizra" \
      org.opencontainers.image.description="Operator and node of a Byzantine-fault-tolerant validator network" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}"
COPY --from=binaries /programs /usr/local/bin
# The base image has no CA certificates.
COPY --from=binaries /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A numeric ID, so that the kubelet can verify that the user is not root.
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/bizra-node"]
