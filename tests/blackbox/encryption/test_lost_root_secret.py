"""`--replace-lost-key` deletes access keys only when the root secret is lost (decision 0007)."""

import json
import random
import re
import time

import pytest

from support.identities import Identity, allow
from support.migration import run
from support.sites import Side
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.stored_keys import GENERATED, ROOT, accepts, is_readable, lost_flag, refusal, rotate, start_nodes, stored_keys, write_secret
from support.two_sites import add_site

pytestmark = [pytest.mark.first_answer, pytest.mark.one_process]


def test_a_secret_that_the_store_keeps_is_not_lost(make_server):
    server = make_server(environment=GENERATED).start()
    ann = Identity(server, *stored_keys(server)).user("ann", allow("s3:*"))
    server.stop()
    file = server.disks[0] / ROOT
    saved = file.read_text()
    file.unlink()
    server.environment = {"STONECROP_ACCESS_KEY": ACCESS_KEY, "STONECROP_SECRET_KEY": SECRET_KEY}
    server.flags = lost_flag(server)
    file.write_text(saved)
    assert "is not lost" in refusal(server)
    server.environment = GENERATED
    assert accepts(server.start(), ann.access_key, ann.secret_key)


def test_a_site_that_has_lost_its_secret_receives_the_keys_again(make_server):
    here, there = Side(make_server().start()), Side(make_server().start())
    ann = here.root.user("ann", allow("s3:*"))
    run(here.server, "admin", "account", "create", "lab")
    add_site(here.run, "tokyo", there.server.endpoint, "--identities")
    # The source has the former secret of the site, so a rotation returns to it after the replacement.
    there.server.stop()
    there.server.environment["STONECROP_SECRET_KEY"] = "a-new-secret"
    there.server.flags = lost_flag(there.server)
    assert not accepts(there.server.start(), ann.access_key, ann.secret_key)
    there.server.environment |= {"STONECROP_SECRET_KEY": SECRET_KEY, "STONECROP_PREVIOUS_SECRET_KEY": "a-new-secret"}
    there.server.restart()
    add_site(here.run, "tokyo", there.server.endpoint, "--identities")
    assert accepts(there.server, ann.access_key, ann.secret_key)


def test_an_applied_plan_revives_no_revoked_key_after_the_loss(make_server, tmp_path):
    server, file, key = make_server().start(), tmp_path / "web.json", {"access_key": "LEAKEDKEY0000000", "secret_key": "a-leaked-secret"}
    file.write_text(json.dumps({"users": [{"name": "bob", "policies": ["AmazonS3FullAccess"], "keys": [key]}]}))
    run(server, "admin", "apply", file)
    Identity(server, ACCESS_KEY, SECRET_KEY).iam.delete_access_key(UserName="bob", AccessKeyId=key["access_key"])
    server.stop()
    server.environment["STONECROP_SECRET_KEY"] = "a-new-secret"
    server.flags = lost_flag(server)
    assert "change its secret" in run(server.start(), "admin", "apply", file, code=1, AWS_SECRET_ACCESS_KEY="a-new-secret")
    assert not accepts(server, *key.values())


def respawn(nodes, secret):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.log_path.write_text("")
        node.output_path.write_text("")
        node.environment = {"STONECROP_ACCESS_KEY": ACCESS_KEY, "STONECROP_SECRET_KEY": secret}
        node.spawn()


def restart(nodes, secret):
    """A node answers the questions of the others before it prints its first line."""
    respawn(nodes, secret)
    for node in nodes:
        wait_until(node.wait_until_ready().output)


def declare_lost(nodes):
    """Reads the fingerprint from a refused start of all nodes. The flag stays in place from then on."""
    respawn(nodes, "a-mistyped-secret")
    # The last node may find no majority any more, and wait.
    found = wait_until(lambda: re.search(r"`(--replace-lost-key \w+)`", "".join(node.log() for node in nodes)))
    for node in nodes:
        node.flags += found[1].split()


@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(3))
def test_after_any_history_only_a_declared_loss_has_deleted_keys(make_server, tmp_path, seed):
    dice, nodes = random.Random(seed), start_nodes(make_server, 3, environment={})
    secrets, valid, deleted = [SECRET_KEY], [], []
    write_secret(nodes[0].client())
    steps = ["loss", "killed loss", "rotation", "one mistyped node", "crash"] * 2
    dice.shuffle(steps)
    for number, step in enumerate(steps):
        node = dice.choice(nodes)
        valid.append(Identity(node, ACCESS_KEY, secrets[-1]).user(f"user{number}", allow("s3:*")))
        if step == "crash":
            restart(dice.sample(nodes, dice.randint(1, 3)), secrets[-1])
        elif step == "one mistyped node":
            declare_lost(nodes)
            restart(nodes, secrets[-1])
            node.kill()
            node.environment["STONECROP_SECRET_KEY"] = dice.choice([*secrets[:-1], "a-mistyped-secret"])
            assert "stop all nodes first" in refusal(node)
            restart([node], secrets[-1])
        if step in ("rotation", "one mistyped node"):
            # A rotation changes the fingerprint, so the flags that were left in place name no seal.
            rotate(node, (ACCESS_KEY, secrets[-1]), tmp_path / str(number))
            secrets.append((tmp_path / str(number)).read_text().strip())
        elif "loss" in step:
            declare_lost(nodes)
            secrets.append(f"new-secret-{number}")
            if step == "killed loss":
                respawn(nodes, secrets[-1])
                time.sleep(dice.uniform(0, 3))
            restart(nodes, secrets[-1])
            valid, deleted = [], deleted + valid
        for node in nodes:
            wait_until(lambda node=node, secret=secrets[-1]: accepts(node, ACCESS_KEY, secret))
            assert not any(accepts(node, ACCESS_KEY, secret) for secret in secrets[:-1])
            assert [user for user in valid + deleted if accepts(node, user.access_key, user.secret_key)] == valid
            assert is_readable(Identity(node, ACCESS_KEY, secrets[-1]).s3)
