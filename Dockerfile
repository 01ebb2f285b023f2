# Builds and runs Stonecrop. Mount one volume per disk at /data/1 to /data/16. docker-compose.yml defines a cluster.
#   docker build -t stonecrop .
#   docker run -p 9000:9000 -v disk1:/data/1 -v disk2:/data/2 stonecrop /data/1 /data/2
# Alternatively, mount one volume at /data and pass `server /data`, as with the MinIO image.
ARG BASE=debian:bookworm-slim

# scripts/package uses a prebuilt binary and omits this stage.
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked --package stonecrop
RUN scripts/third-party-notices > THIRD-PARTY-NOTICES

FROM $BASE
# Health checks in compose files call curl.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
# A new volume inherits the owner of its mount point. The home directory stores aliases and is writable by any user.
RUN useradd --system --uid 10001 stonecrop \
    && install -d -o stonecrop /data $(seq -f /data/%g 16) $(seq -f /data%g 4) /export \
        /data/minio /minio_data /mnt/data /storage \
    && install -d -m 1777 /home/stonecrop \
    && ln -s /usr/local/bin/stonecrop /usr/bin/mc && ln -s /usr/local/bin/minio /usr/bin/minio
# In MinIO's images, sh is bash, and scripts and certificates are mounted below /root.
RUN ln -sf bash /bin/sh && ln -s /usr/local/bin/docker-entrypoint.sh /usr/bin/ \
    && install -d -m 755 /root /root/.minio && ln -s /root/.minio /home/stonecrop/
COPY packaging/container/ /usr/local/bin/
COPY --from=build /source/target/release/stonecrop /usr/local/bin/stonecrop
COPY LICENSE /usr/share/licenses/stonecrop/
COPY --from=build /source/THIRD-PARTY-NOTICES /usr/share/licenses/stonecrop/
# Kubernetes can verify `runAsNonRoot` only for a numeric user.
USER 10001
# /dev/shm is writable even if the root file system is read-only.
ENV HOME=/home/stonecrop STONECROP_ADDRESS=0.0.0.0:9000 STONECROP_ADMIN_ADDRESS=0.0.0.0:9001 STONECROP_URL_FILE=/dev/shm/stonecrop.url
EXPOSE 9000 9001 9002
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["healthcheck"]
ENTRYPOINT ["start"]
CMD ["/data/1"]
