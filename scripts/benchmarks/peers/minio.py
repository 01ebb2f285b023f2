"""Starts MinIO with the erasure code of Stonecrop."""

import base64
import json
import os

import botocore.awsrequest
import botocore.httpsession

from support import stonecrop
from support.signed import sign

from ..harness.deployment import Deployment, Failure, Server

VARIABLES = {
    "MINIO_ROOT_USER": stonecrop.ACCESS_KEY,
    "MINIO_ROOT_PASSWORD": stonecrop.SECRET_KEY,
    "MINIO_UPDATE": "off",
    "MINIO_CALLHOME_ENABLE": "off",
    "MINIO_BROWSER": "off",
    # Without it, MinIO refuses directories on the system's disk.
    "MINIO_CI_CD": "on",
}


class Minio(Server):
    name = program = "minio"

    def start(self, deployment: Deployment) -> str:
        layout, variables = deployment.layout, dict(VARIABLES)
        if layout.erasure:
            variables["MINIO_STORAGE_CLASS_STANDARD"] = f"EC:{layout.erasure.partition('+')[2]}"
        if deployment.feature == "sse":
            variables["MINIO_KMS_SECRET_KEY"] = f"benchmark:{base64.b64encode(os.urandom(32)).decode()}"
        drives = deployment.directories(1) if layout.nodes == 1 else drive_urls(deployment)
        for node in deployment.ports:
            flags = ["--address", deployment.address(node), "--certs-dir", deployment.root]
            deployment.spawn(node, self.program, "server", *flags, *drives, **variables)
        code = deployment.wait_for("all drives", lambda: settled_code(deployment))
        if layout.erasure not in (None, code):
            # MinIO stripes over a whole erasure set, so other numbers of directories have no equal code.
            if layout.nodes * layout.disks in (6, 12):
                raise Failure(f"the erasure code is {code} instead of {layout.erasure}")
            code += f", which differs from {layout.erasure}"
        version = deployment.run(self.program, "--version").partition(" (")[0]
        return f"{version}; reports {code}; default syncs" + ("; TLS between nodes only in the TLS rows" if 1 < layout.nodes else "")


def drive_urls(deployment: Deployment) -> list[str]:
    return [f"{deployment.url(deployment.address(node))}{path}" for node in deployment.ports for path in deployment.directories(node)]


def settled_code(deployment: Deployment) -> str | None:
    """Returns the erasure code once all drives are online. MinIO adds parity while a drive is offline."""
    request = sign("GET", f"{deployment.endpoint}/minio/admin/v3/info", keys=deployment.keys)
    session = botocore.httpsession.URLLib3Session(verify=deployment.environment.get("AWS_CA_BUNDLE", True))
    if session.send(botocore.awsrequest.AWSRequest("GET", f"{deployment.endpoint}/minio/health/cluster").prepare()).status_code != 200:
        return None
    response = session.send(request.prepare())
    backend = json.loads(response.content).get("backend", {}) if response.status_code == 200 else {}
    if backend.get("onlineDisks") != deployment.layout.nodes * deployment.layout.disks:
        return None
    parity = backend["standardSCParity"]
    return f"{backend['totalDrivesPerSet'][0] - parity}+{parity}"
