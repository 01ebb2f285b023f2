"""Mounts ext4 on a loop device whose backing file is an emulated hard disk."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
from typing import Literal

from support.measure import GIB

from ...harness.deployment import Deployment, Failure
from . import drive

SIZE = 20 * GIB
# The last two options keep the background work of a new file system out of the counters.
MOUNT_OPTIONS = "loop,noatime,noinit_itable,no_prefetch_block_bitmaps"
# Some kernels raise the read-ahead when the flag is set, so the order matters.
QUEUE_SETTINGS = {"rotational": "1", "read_ahead_kb": "2560"}


class Volume:
    def __init__(self, deployment: Deployment, directory: pathlib.Path, cleanup: contextlib.ExitStack) -> None:
        self.deployment, self.directory = deployment, directory
        self.image, self.device = directory.with_suffix(".image"), directory.with_suffix(".device")
        self.format()
        self.device.touch()
        # In its own session, the drive survives Ctrl-C and can serve the unmount.
        command = [sys.executable, "-I", drive.__file__, str(self.image), str(self.device)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True)
        cleanup.enter_context(self.process)
        self.switch("instant")
        self.mounted = cleanup.enter_context(contextlib.ExitStack())
        self.mount()

    def format(self) -> None:
        """Replaces the contents of the unmounted disk with an empty file system."""
        with open(self.image, "wb") as image:
            image.truncate(SIZE)
        self.deployment.run("mkfs.ext4", "-q", "-J", "size=64", "-E", "lazy_journal_init=1", self.image)

    def mount(self) -> None:
        # An interrupt can arrive just before or after the mount takes effect.
        self.mounted.callback(lambda: self.directory.is_mount() and self.deployment.run("umount", self.directory))
        self.deployment.run("mount", "-t", "ext4", "-o", MOUNT_OPTIONS, self.device, self.directory)
        number = self.directory.stat().st_dev
        queue = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/queue")
        # A loop device keeps its settings for its next user.
        self.mounted.callback(configure, queue, {name: (queue / name).read_text() for name in QUEUE_SETTINGS})
        configure(queue, QUEUE_SETTINGS)

    def unmount(self) -> None:
        """Also drops the kernel's caches of the file system, and detaches the loop device."""
        self.mounted.close()

    def switch(self, mode: Literal["timed", "instant"]) -> drive.Counters:
        """Selects whether requests take their modelled time. Returns the counters since the previous call."""
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{mode}\n".encode())
        if not (line := self.process.stdout.readline()):
            raise Failure("the emulator of a hard disk exited")
        return drive.Counters(**json.loads(line))


def configure(queue: pathlib.Path, settings: dict[str, str]) -> None:
    for name, value in settings.items():
        (queue / name).write_text(value)
