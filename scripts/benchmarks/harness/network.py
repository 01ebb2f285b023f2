"""Moves the benchmark into a network namespace that has only a loopback device.

No server can reach another host from there. The device gets a second address, because MinIO refuses a cluster on
127.0.0.1 in a container.
"""

import ctypes
import os
import shutil
import subprocess
import sys

HOST = "10.99.0.1"
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
SETUP = f"ip link set lo up && ip address add {HOST}/32 dev lo"


def restart_in_namespace() -> None:
    """Runs this script again with --host, in a new namespace. Returns only if namespaces are unavailable."""
    setup = f'PATH=$PATH:/usr/sbin:/sbin; {SETUP} && exec "$@"'
    unshare = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else []), "sh", "-c", setup, "sh"]
    if shutil.which("unshare") and subprocess.run([*unshare, "true"], capture_output=True).returncode == 0:
        os.execvp("unshare", [*unshare, sys.executable, *sys.argv, "--host", HOST])
    print("Cannot create a network namespace with `unshare` and `ip`. A MinIO cluster may need --host.", file=sys.stderr)


def enter_private_namespaces() -> None:
    """Moves this process into new network and mount namespaces, so that other programs never see the emulated hardware."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET):
        sys.exit(f"Cannot create network and mount namespaces: {os.strerror(ctypes.get_errno())}. Run the profiles as root.")
    subprocess.run(["sh", "-c", f"mount --make-rprivate / && {SETUP}"], check=True)
