# `make image` builds it from the root of the repository.
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
# The commit for `--version`.
ARG SOLAR_BUILD_COMMIT
RUN cargo build --profile dist --locked --package solar-controller --no-default-features --features otlp

# No shell and no package manager; user 65532.
FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /src/target/dist/solar-controller /solar-controller
# The allocator returns memory immediately, so the process needs less of it, with the same CPU time.
ENV MIMALLOC_PURGE_DELAY=0
USER 65532:65532
ENTRYPOINT ["/solar-controller"]
CMD ["run"]
