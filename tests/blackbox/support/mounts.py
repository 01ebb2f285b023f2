"""Servers each of whose disks is a file system of its own."""

import os
import subprocess

from support.stonecrop import Server

IS_ROOT = os.geteuid() == 0
NAMESPACE = ["unshare", "--mount", "--propagation", "private", *([] if IS_ROOT else ["--user", "--map-root-user"])]
ENTER = ["nsenter", "--mount", *([] if IS_ROOT else ["--user", "--preserve-credentials"])]
CAN_MOUNT = subprocess.run([*NAMESPACE, "true"], capture_output=True).returncode == 0
MOUNT = (
    'kind=$1 options=$2; shift 2; for disk; do mkdir -p "$disk" && mount -t "$kind" -o "$options" none "$disk" || exit 1; done; '
    'echo mounted; exec cat'
)


class MountedServer(Server):
    """A server each of whose disks is a file system of its own, which lives longer than the process."""

    def __init__(self, root, kind="tmpfs", mount_options="defaults", **options):
        super().__init__(root, **options)
        command = [*NAMESPACE, "sh", "-c", MOUNT, "sh", kind, mount_options, *map(str, self.disks)]
        self.holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline() == b"mounted\n"

    def inside(self, *command):
        return [*ENTER, "--target", str(self.holder.pid), "--", *command]

    def command(self):
        return self.inside(*super().command())

    def visible(self, index):
        """Where a disk is seen from outside."""
        return f"/proc/{self.holder.pid}/root{self.disks[index]}"

    def unmount(self, index):
        subprocess.run(self.inside("umount", str(self.disks[index])), check=True)

    def end(self):
        self.kill()
        self.holder.stdin.close()
        self.holder.wait()
