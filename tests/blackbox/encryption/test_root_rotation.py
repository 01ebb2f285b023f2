"""`stonecrop admin rotate-root-secret` (decision 0007)."""

import hashlib
import hmac
import json
import random
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError

from support.admin_api import ask
from support.full_metadata import voters
from support.identities import Identity, allow
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.stored_keys import ROOT, accepts, refusal, rotate, start_nodes, stored_keys


def test_a_configured_secret_is_replaced_and_never_stored(make_server, tmp_path):
    server, file = make_server().start(), tmp_path / "secret"
    assert "update that setting before the node restarts" in rotate(server, (ACCESS_KEY, SECRET_KEY), file)
    new = file.read_text().strip()
    assert file.stat().st_mode & 0o077 == 0
    assert accepts(server, ACCESS_KEY, new) and not accepts(server, ACCESS_KEY, SECRET_KEY)
    assert "already had this secret" in rotate(server, (ACCESS_KEY, new), file)
    server.stop()
    assert not (server.disks[0] / ROOT).exists() and new not in server.log()
    said = refusal(server)
    assert "a different root secret key" in said and said.index("was interrupted") < said.index("--replace-lost-key")
    server.environment["STONECROP_SECRET_KEY"] = new
    assert accepts(server.start(), ACCESS_KEY, new)


def test_a_rotation_ends_all_sessions_and_refuses_a_former_secret(make_server, tmp_path):
    server, file = make_server().start(), tmp_path / "secret"

    def session_of(identity):
        return identity.session(identity.sts.get_session_token()["Credentials"])

    root = Identity(server, ACCESS_KEY, SECRET_KEY)
    ann = root.user("ann", allow("s3:*"))
    of_root, of_user = session_of(root), session_of(ann)
    of_root.s3.list_buckets()
    printed = rotate(server, (ACCESS_KEY, SECRET_KEY), file)
    assert "have ended" in printed and "sealing key was replaced" in printed
    for session in (of_root, of_user):
        pytest.raises(ClientError, session.s3.list_buckets).match("InvalidToken")
    keys, of_user = (ACCESS_KEY, file.read_text().strip()), session_of(ann)
    assert session_of(Identity(server, *keys)).s3.list_buckets()["Buckets"] == []

    (tmp_path / "former").write_text(SECRET_KEY)
    assert "has replaced this root secret" in rotate(server, keys, tmp_path / "former", code=1)
    repeated = rotate(server, keys, file)
    assert "sealing key was not replaced" in repeated and "discarded disk" not in repeated
    assert of_user.s3.list_buckets()["Buckets"] == [] and not accepts(server, ACCESS_KEY, SECRET_KEY)
    assert "have ended" in rotate(server, keys, file, "--end-sessions")
    pytest.raises(ClientError, of_user.s3.list_buckets).match("InvalidToken")


def test_a_rotation_at_startup_replaces_the_sealing_key_once_all_nodes_have_the_secret(make_server):
    nodes = start_nodes(make_server, 2)
    access_key, old = stored_keys(nodes[0])
    users = [Identity(nodes[0], access_key, old).user("ann", allow("s3:*"))]
    session = users[0].session(users[0].sts.get_session_token()["Credentials"])
    assert accepts(nodes[1], users[0].access_key, users[0].secret_key)
    for node in nodes:
        assert session.s3.list_buckets()["Buckets"] == []
        node.environment |= {"STONECROP_SECRET_KEY": "the-new-secret", "STONECROP_PREVIOUS_SECRET_KEY": old}
        node.restart()
        users.append(Identity(node, access_key, "the-new-secret").user(f"user{len(users)}", allow("s3:*")))
        assert all(accepts(each, user.access_key, user.secret_key) for each in nodes for user in users)
    wait_until(lambda: any("the sealing key was replaced" in node.log() for node in nodes))
    pytest.raises(ClientError, session.s3.list_buckets).match("InvalidToken")


def test_a_node_that_is_paused_during_a_rotation_gets_the_secret(make_server):
    *others, paused = start_nodes(make_server, 3, environment={})
    ann = Identity(paused, ACCESS_KEY, SECRET_KEY).user("ann", allow("s3:*"))
    wait_until(lambda: voters(paused) == [1, 2, 3], what="three voters")
    paused.process.send_signal(signal.SIGSTOP)
    try:
        for node in others:
            node.environment |= {"STONECROP_SECRET_KEY": "the-new-secret", "STONECROP_PREVIOUS_SECRET_KEY": SECRET_KEY}
            node.restart()
        wait_until(lambda: any("the sealing key was replaced" in node.log() for node in others))
        bob = Identity(others[0], ACCESS_KEY, "the-new-secret").user("bob", allow("s3:*"))
    finally:
        paused.process.send_signal(signal.SIGCONT)
    wait_until(lambda: accepts(paused, bob.access_key, bob.secret_key))
    assert accepts(paused, ann.access_key, ann.secret_key) and accepts(paused, ACCESS_KEY, "the-new-secret")
    assert not accepts(paused, ACCESS_KEY, SECRET_KEY)


def test_a_bad_file_or_a_missing_proof_changes_nothing(make_server, tmp_path):
    server, file = make_server().start(), tmp_path / "secret"
    for content in ("", "short", "two words in it"):
        file.write_text(content)
        assert "cannot use" in rotate(server, (ACCESS_KEY, SECRET_KEY), file, code=1)
    proofs = [hmac.new(key.encode(), b"the-new-secret", hashlib.sha256).hexdigest() for key in ("a-guess", SECRET_KEY)]
    for proof in ("", "not hexadecimal", proofs[0]):
        assert ask(server, "PUT", "/admin/v2/root-secret", {"secret_key": "the-new-secret", "proof": proof})[0] == 403
    assert ask(server, "PUT", "/admin/v2/root-secret", {"secret_key": "the-new-secret", "proof": proofs[1]})[0] == 200
    file.write_text("saved-by-an-editor\n", encoding="utf-8-sig", newline="\r\n")
    rotate(server, (ACCESS_KEY, "the-new-secret"), file)
    assert accepts(server, ACCESS_KEY, "saved-by-an-editor")


def test_of_concurrent_rotations_under_one_secret_only_one_succeeds(make_server):
    server, secrets = make_server().start(), [f"new-secret-{number}" for number in range(8)]

    def status(secret):
        proof = hmac.new(SECRET_KEY.encode(), secret.encode(), hashlib.sha256).hexdigest()
        return ask(server, "PUT", "/admin/v2/root-secret", {"secret_key": secret, "proof": proof})[0]

    with ThreadPoolExecutor(len(secrets)) as pool:
        [winner] = [secret for secret, answer in zip(secrets, pool.map(status, secrets)) if answer == 200]
    assert [secret for secret in secrets if accepts(server, ACCESS_KEY, secret)] == [winner]


def test_all_nodes_of_a_cluster_change_the_secret_or_none(make_server, tmp_path):
    first, second = nodes = start_nodes(make_server, 2)
    access_key, old = stored_keys(first)
    ann = Identity(first, access_key, old).user("ann", allow("s3:*"))
    result = json.loads(rotate(second, (access_key, old), tmp_path / "one", "--json"))
    assert result["nodes"] == [{"node": node, "changed": True, "configured": False, "error": None} for node in (1, 2)]
    new = (tmp_path / "one").read_text().strip()
    for node in nodes:
        assert accepts(node, access_key, new) and not accepts(node, access_key, old) and stored_keys(node) == (access_key, new)
        assert accepts(node, ann.access_key, ann.secret_key)

    second.stop()
    assert "unchanged, because node 2" in rotate(first, (access_key, new), tmp_path / "two", code=1)
    second.start()
    assert all(accepts(node, access_key, new) and not accepts(node, access_key, old) for node in nodes)


@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(3))
def test_after_any_history_of_rotations_and_restarts_only_the_last_secret_is_valid(make_server, tmp_path, seed):
    dice, nodes = random.Random(seed), start_nodes(make_server, 3)
    access_key, *secrets = stored_keys(nodes[0])
    ann = Identity(nodes[0], access_key, secrets[0]).user("ann", allow("s3:*"))
    for step in range(8):
        node = dice.choice(nodes)
        if dice.random() < 0.6:
            rotate(node, (access_key, secrets[-1]), tmp_path / str(step))
            secrets.append((tmp_path / str(step)).read_text().strip())
        else:
            node.kill()
            if dice.random() < 0.5:
                (node.disks[0] / ROOT).write_text(f'access_key = "{access_key}"\nsecret_key = "{dice.choice(secrets)}"\n')
            node.start()
        for node in nodes:
            wait_until(lambda node=node: accepts(node, ann.access_key, ann.secret_key))
            assert [secret for secret in secrets if accepts(node, access_key, secret)] == secrets[-1:]
