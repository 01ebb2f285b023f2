#!/bin/sh
# Replaces the entry point of MinIO's image, which MinIO's Helm chart calls by its path. The chart passes `-S DIR` even
# without TLS, and mounts DIR only with TLS.
previous=
for word; do
    shift
    if [ "$previous" != -S ]; then
        [ "$word" = -S ] || set -- "$@" "$word"
    elif [ -e "$word" ] || [ "${word%/}" != /etc/minio/certs ]; then
        set -- "$@" -S "$word"
    else
        echo "stonecrop: $word does not exist, so -S is ignored" >&2
    fi
    previous=$word
done
[ "$previous" != -S ] || set -- "$@" -S
exec start "$@"
