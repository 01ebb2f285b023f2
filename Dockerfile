# Builds and runs Stonecrop. Mount one volume per disk at /data/1 to /data/16. docker-compose.yml defines a cluster.
#   docker build -t stonecrop .
#   docker run -p 9000:9000 -v disk1:/data/1 -v disk2:/data/2 stonecrop /data/1 /data/2
# Alternatively, mount one volume at /data and pass `server /data`, as with the MinIO image.
# The tag `minio` runs as root, for volumes that root owns, such as MinIO's:
#   docker build -t stonecrop:minio --build-arg USER_ID=0 .
ARG BASE=debian:bookworm-slim

# scripts/package uses a prebuilt binary and omits the two Rust stages.
# The skeleton is the workspace with empty crates. It stays the same when only their code changes.
FROM rust:1.100-bookworm AS skeleton
WORKDIR /source
COPY . .
RUN find . ! -type d ! -name Cargo.toml ! -name Cargo.lock ! -name lib.rs ! -name main.rs \
        ! -path './benches/*.rs' ! -path './tests/*.rs' -delete \
    && find . -type d -empty -delete \
    && find . -name '*.rs' -exec truncate --size=0 {} + \
    && echo 'fn main() {}' > crates/server/src/main.rs

FROM rust:1.100-bookworm AS build
WORKDIR /source
# jemalloc refuses pages that are larger than it was built for, and arm64 has up to 64 KiB.
ARG AARCH64_UNKNOWN_LINUX_GNU_JEMALLOC_SYS_WITH_LG_PAGE=16
COPY --from=skeleton /source .
RUN cargo build --release --locked --package stonecrop
COPY . .
# Cargo compares modification times, and would otherwise keep the empty crates.
RUN find crates -name '*.rs' -exec touch {} + && cargo build --release --locked --package stonecrop
RUN scripts/release/third-party-notices > THIRD-PARTY-NOTICES

FROM $BASE
# Health checks in compose files call curl.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
# A new volume inherits the owner of its mount point. The home directory stores aliases and is writable by any user.
RUN useradd --system --uid 10001 stonecrop \
    && install -d -o stonecrop /data $(seq -f /data/%g 16) $(seq -f /data%g 4) /export \
        /data/minio /minio_data /mnt/data /storage \
    && install -d -m 1777 /home/stonecrop /var/lib/stonecrop-state \
    && ln -s /usr/local/bin/stonecrop /usr/bin/mc && ln -s /usr/local/bin/minio /usr/bin/minio
# In MinIO's images, sh is bash, and scripts and certificates are mounted below /root.
RUN ln -sf bash /bin/sh && ln -s /usr/local/bin/docker-entrypoint.sh /usr/bin/ \
    && install -d -m 755 /root /root/.minio && ln -s /root/.minio /home/stonecrop/
COPY packaging/container/ /usr/local/bin/
COPY --from=build /source/target/release/stonecrop /usr/local/bin/stonecrop
COPY LICENSE /usr/share/licenses/stonecrop/
COPY --from=build /source/THIRD-PARTY-NOTICES /usr/share/licenses/stonecrop/
# Kubernetes can verify `runAsNonRoot` only for a numeric user.
ARG USER_ID=10001
USER $USER_ID
# /dev/shm is writable even if the root file system is read-only.
ENV HOME=/home/stonecrop STONECROP_ADDRESS=0.0.0.0:9000 STONECROP_ADMIN_ADDRESS=0.0.0.0:9001 STONECROP_URL_FILE=/dev/shm/stonecrop.url
# MinIO's image declares this volume. Compose keeps an anonymous volume only if the next image declares it too.
VOLUME /data
# The record of the store must outlive the container.
ENV XDG_STATE_HOME=/var/lib/stonecrop-state
VOLUME /var/lib/stonecrop-state
EXPOSE 9000 9001 9002
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["healthcheck"]
ENTRYPOINT ["start"]
CMD ["/data/1"]
