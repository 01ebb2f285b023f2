"""The clock that a process under test finds on its machine."""

import pathlib
import subprocess

SOURCE = pathlib.Path(__file__).parent / "clock.c"


def machine_clock(directory, ahead_seconds=0, is_kept=False):
    """The environment of a process whose clock is ahead, or kept right by a time service. Makes a library in `directory`.

    A file `corrected` there stands for a time service that has corrected the clock.
    """
    library = directory / "clock.so"
    settings = [f"-DAHEAD={ahead_seconds}", f"-DKEPT={int(is_kept)}", f'-DCORRECTED="{directory}/corrected"']
    subprocess.run(["cc", "-shared", "-fPIC", *settings, "-o", library, SOURCE], check=True)
    return {"LD_PRELOAD": str(library)}
