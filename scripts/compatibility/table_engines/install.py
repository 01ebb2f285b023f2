"""Installs the engines from Maven Central and PyPI into a cache directory."""

import pathlib
import shutil
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Callable

CHDB, FLINK, HADOOP, ICEBERG, SPARK, TRINO = "4.6.0", "2.1.1", "3.5.0", "1.12.0", "4.1.4", "476"
FLINK_SOURCES = pathlib.Path(__file__).with_name("flink")


def _once(target: pathlib.Path, fill: Callable[[pathlib.Path], object]) -> pathlib.Path:
    """Creates the directory `target` unless it exists. An interrupted installation leaves none."""
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
            staged = pathlib.Path(scratch) / "staged"
            staged.mkdir()
            fill(staged)
            staged.rename(target)
    return target


def _maven(directory: pathlib.Path, *arguments: str) -> None:
    subprocess.run(["mvn", "--quiet", "--batch-mode", *arguments, f"-DoutputDirectory={directory}"], cwd=directory, check=True)


def python_package(cache: pathlib.Path, name: str, version: str) -> pathlib.Path:
    """Makes a package importable, and returns the directory that contains it. Packages of the environment take precedence."""
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", f"{name}=={version}", "--target"]
    directory = _once(cache / f"{name}-{version}", lambda staged: subprocess.run([*pip, str(staged)], check=True))
    sys.path.append(str(directory))
    return directory


def iceberg_jars(cache: pathlib.Path, runtime: str) -> list[pathlib.Path]:
    """Returns Iceberg's runtime for one engine, and its S3 client."""

    def jar(name: str) -> pathlib.Path:
        artifact = f"-Dartifact=org.apache.iceberg:{name}:{ICEBERG}"
        return _once(cache / f"{name}-{ICEBERG}", lambda staged: _maven(staged, "dependency:copy", artifact)) / f"{name}-{ICEBERG}.jar"

    return [jar(runtime), jar("iceberg-aws-bundle")]


def flink_jars(cache: pathlib.Path) -> list[pathlib.Path]:
    arguments = ["dependency:copy-dependencies", f"--file={FLINK_SOURCES / 'pom.xml'}", f"-Dflink={FLINK}", f"-Dhadoop={HADOOP}"]
    libraries = _once(cache / f"flink-{FLINK}", lambda staged: _maven(staged, *arguments))
    return sorted(libraries.iterdir()) + iceberg_jars(cache, f"iceberg-flink-runtime-{FLINK.rpartition('.')[0]}")


def trino(cache: pathlib.Path) -> pathlib.Path:
    """Returns a directory with Trino's `lib`, and a `plugin` that has only the Iceberg connector."""

    def fill(staged: pathlib.Path) -> None:
        downloads = staged / "downloads"
        downloads.mkdir()
        for name, kind in [("trino-server-core", "tar.gz"), ("trino-iceberg", "zip")]:
            _maven(downloads, "dependency:copy", f"-Dartifact=io.trino:{name}:{TRINO}:{kind}")
        shutil.unpack_archive(downloads / f"trino-server-core-{TRINO}.tar.gz", downloads)
        # `shutil` would skip the jars whose abbreviated names contain `...`.
        with zipfile.ZipFile(downloads / f"trino-iceberg-{TRINO}.zip") as archive:
            archive.extractall(downloads)
        (staged / "plugin").mkdir()
        (downloads / f"trino-server-core-{TRINO}/lib").rename(staged / "lib")
        (downloads / f"trino-iceberg-{TRINO}").rename(staged / "plugin/iceberg")
        shutil.rmtree(downloads)

    return _once(cache / f"trino-{TRINO}", fill)
