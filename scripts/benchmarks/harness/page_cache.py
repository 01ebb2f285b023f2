"""Controls the page cache for one directory tree. This needs no privileges."""

import contextlib
import os
import pathlib
import subprocess


def file_system(directory: str) -> str:
    return subprocess.check_output(["df", "--output=fstype", directory], text=True).split()[-1]


def sync(root: pathlib.Path) -> None:
    subprocess.run(["sync", "--file-system", root], check=True)


def evict(root: pathlib.Path) -> None:
    """Evicts the contents of all files. Inodes, mapped pages and files on tmpfs stay in memory."""
    sync(root)
    paths = (os.path.join(parent, name) for parent, _, names in os.walk(root) for name in names)
    for path in filter(os.path.isfile, paths):
        with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
