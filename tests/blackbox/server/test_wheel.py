"""The wheel of scripts/package, installed into a new virtual environment outside the checkout."""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv

import pytest

from support.stonecrop import ACCESS_KEY, ROOT, SECRET_KEY, binary, wait_until


def run(*command, code=0, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    work = tmp_path_factory.mktemp("wheel")
    wheel = run(ROOT / "scripts/package", "wheel", "--binary", binary(), "--uncompressed-wheel", "--output", work).strip()
    run(ROOT / "scripts/release/check-packages", "notices", wheel)
    venv.create(work / "venv", symlinks=True)
    # The pinned dependencies come from the suite's environment, so no network is needed. `scripts/bench pytest-plugin` downloads them.
    (next(work.glob("venv/lib/*/site-packages")) / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    run(sys.executable, "-m", "pip", "--python", work / "venv/bin/python", "install", "--no-index", wheel)
    yield work / "venv/bin/python"
    shutil.rmtree(work)


@pytest.fixture
def suite(python, tmp_path):
    """Runs pytest on a source text, in a project with seeds. No file may remain in TMPDIR."""
    for folder in ("tmp", "tests/seed/photos/a", "tests/seed/empty"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "tests/seed/photos/cat.jpg").write_text("cat")
    (tmp_path / "tests/seed/photos/a/ü +.txt").write_text("text")
    (tmp_path / "pytest.ini").write_text("[pytest]\nstonecrop_seed = tests/seed\nfilterwarnings = error\n")

    def run_suite(source, *flags, code=0, **variables):
        (tmp_path / "test_it.py").write_text(source)
        variables |= {"HOME": tmp_path, "TMPDIR": tmp_path / "tmp", "AWS_EC2_METADATA_DISABLED": "true"}
        output = run(python, "-m", "pytest", "--tb=short", "--basetemp=base", "test_it.py", *flags, code=code, cwd=tmp_path, env=variables)
        if code < 0:
            wait_until(lambda: not os.listdir(tmp_path / "tmp"))
        assert os.listdir(tmp_path / "tmp") == []
        return output

    return run_suite


def test_workers_get_fresh_forks_and_never_reach_the_developers_store(suite, make_server, tmp_path):
    decoy = make_server(flags=["--create-bucket", "decoy"]).start()
    (tmp_path / ".aws").mkdir()
    profile = f"aws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\nendpoint_url = {decoy.endpoint}\n"
    (tmp_path / ".aws/credentials").write_text(f"[default]\n{profile}[work]\n{profile}")
    source = (ROOT / "tests/blackbox/support/wheel_suite.py").read_text()
    variables = {"AWS_PROFILE": "work", "AWS_ENDPOINT_URL_S3": decoy.endpoint, "http_proxy": decoy.endpoint}
    variables["STONECROP_ADMIN_URL"] = f"http://127.0.0.1:{decoy.admin_port}"
    assert "20 passed" in suite(source, "-n2", "--dist=each", **variables)
    assert decoy.log().count('"ListBuckets"') <= 2 and "leaked" not in decoy.log()


def test_the_example_of_the_manual_passes(suite, server):
    example = re.search(r"(?s)```python\n(.*?)```", (ROOT / "docs/use/testing.md").read_text())[1]
    assert "2 passed" in suite(example, AWS_ENDPOINT_URL=server.endpoint)


def test_the_plugin_is_idle_without_its_fixtures(suite):
    source = "import os, sys\ndef test(): assert 'botocore' not in sys.modules and not os.listdir('tmp') and os.environ['AWS_PROFILE']"
    suite(source, "-o", "stonecrop_seed=missing", AWS_PROFILE="work")


@pytest.mark.nightly
def test_a_failed_replacement_fails_only_its_test(suite, tmp_path):
    (tmp_path / "secret").write_text(SECRET_KEY)
    source = """
import os, pytest, pytest_stonecrop

def test_fails(stonecrop_server):
    os.rename("secret", "hidden")
    with pytest.raises(pytest_stonecrop.StonecropError):
        stonecrop_server.replace()
    os.rename("hidden", "secret")
    os.chdir("tests")

def test_next(stonecrop):
    stonecrop.s3.head_object(Bucket="photos", Key="cat.jpg")
"""
    assert "2 passed" in suite(source, "-o", "stonecrop_flags=--access-key tester --secret-key-file secret")


def test_a_killed_pytest_leaves_nothing(suite):
    source = "import os\ndef test(stonecrop):\n stonecrop.s3.head_bucket(Bucket='test')\n os.kill(os.getpid(), 9)"
    suite(source, "-o", "stonecrop_seed=", code=-9)


@pytest.mark.parametrize(("option", "message"), [("seed=tests/seed/photos", "is in no bucket"), ("flags=--init", "used with --init")])
def test_wrong_options_are_explained(suite, option, message):
    assert message in suite("def test(stonecrop): pass", "-o", f"stonecrop_{option}", code=1)
