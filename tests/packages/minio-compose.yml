# A compose file as projects have it for MinIO. scripts/release/check-packages changes the names of the images, and nothing else.
# The credentials are those of the volumes in tests/minio-volumes.
services:
  minio:
    image: minio/minio:latest
    command: server /data --console-address ":9001"
    environment:
      MINIO_ROOT_USER: root
      MINIO_ROOT_PASSWORD: rootsecret
    volumes:
      - objects:/data
    healthcheck:
      test: ["CMD", "mc", "ready", "local"]
      interval: 5s
      timeout: 5s
      retries: 5

  init:
    image: minio/mc:latest
    depends_on:
      minio:
        condition: service_healthy
    entrypoint: >
      /bin/sh -ec "
      until /usr/bin/mc alias set store http://minio:9000 root rootsecret; do sleep 1; done;
      /usr/bin/mc mb --ignore-existing store/assets store/private;
      /usr/bin/mc anonymous set download store/assets;
      [[ -x /usr/bin/docker-entrypoint.sh && -d /root/.minio ]];
      echo hello | mc pipe store/assets/greeting;
      "

volumes:
  objects:
