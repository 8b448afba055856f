# `make image` builds it from the root of the repository.
FROM rust:1.95-trixie AS source
WORKDIR /src
COPY . .

# `plan` without a cluster needs the feature `dev`.
FROM source AS build-pipeline
ARG SOLAR_BUILD_COMMIT
# The published images, which become the defaults of `init`.
ARG SOLAR_BUILD_IMAGE
ARG SOLAR_BUILD_PIPELINE_IMAGE
RUN cargo build --profile dist --locked --package solar-controller --features dev

# The versions that the tests use. Others can give a folder's chart another hash, and so start a rollout.
FROM golang:1.26-trixie AS tools
COPY tests/tools /src
ENV CGO_ENABLED=0
RUN go -C /src/registry build -trimpath -ldflags='-s -w' -o /out/helm helm.sh/helm/v3/cmd/helm \
 && go -C /src/kustomize build -trimpath -ldflags='-s -w' -o /out/kustomize sigs.k8s.io/kustomize/kustomize/v5

# For the jobs of a pipeline: `make image STAGE=pipeline`. Runners expect root, and no entrypoint.
FROM debian:trixie-slim AS pipeline
RUN apt-get update \
 && apt-get install --yes --no-install-recommends ca-certificates curl git jq openssh-client tzdata \
 && rm -rf /var/lib/apt/lists/*
COPY --from=tools /out/ /usr/local/bin/
COPY --from=build-pipeline /src/target/dist/solar-controller /usr/local/bin/

FROM source AS build
# The commit for `--version`.
ARG SOLAR_BUILD_COMMIT
RUN cargo build --profile dist --locked --package solar-controller --no-default-features --features otlp

# The controller's image is the default, so it must stay last.
# No shell and no package manager; user 65532.
FROM gcr.io/distroless/cc-debian13:nonroot AS controller
COPY --from=build /src/target/dist/solar-controller /solar-controller
# The allocator returns memory immediately, so the process needs less of it, with the same CPU time.
ENV MIMALLOC_PURGE_DELAY=0
USER 65532:65532
ENTRYPOINT ["/solar-controller"]
CMD ["run"]
