"""`stonecrop admin apply` (decision 0086). The crate `provision` tests the rules for pruning."""

import json

import pytest

from support.admin_api import ask
from support.errors import refused
from support.kept_store import RELEASES, KeptStore
from support.migration import run
from support.provision import SECRET, YAML, check_everything, iam_client, names
from support.stonecrop import s3_client

LIMITS = "limits: [{key: ANNSACCESSKEY000, read_requests: 500}, {bucket: photos, read_bytes: 100MiB}]\n"


def apply(server, text, *flags, code=0, **variables):
    (server.root / "web.yaml").write_text(text)
    return run(server, "admin", "apply", server.root / "web.yaml", *flags, code=code, **variables)


def predicted(server, text, *flags, code=0):
    """Applies a plan after a dry run, and returns the actions by entry."""
    dry = json.loads(apply(server, text, "--json", "--dry-run", *flags, code=1))
    real = json.loads(apply(server, text, "--json", *flags, code=code))
    assert dry["changes"] == real["changes"] and not dry["applied"] and real["matches"] == (code == 0)
    return {change["entry"]: change["action"] for change in real["changes"]}


def test_a_plan_is_applied_and_pruned_without_losing_objects(make_server):
    server = make_server().start()
    assert set(predicted(server, YAML + LIMITS).values()) == {"create"}
    check_everything(server)
    assert apply(server, YAML + LIMITS + "#" * 100_000, "--dry-run") == "The store matches the plan web.\n"
    for text, code, message in [("", 2, "empty"), ("# none", 1, "empty"), ("user: []", 2, "line 1"), ("{}", 1, "--replace")]:
        assert message in apply(server, text, "--prune", code=code)
    assert "no record of this plan" in apply(server, "{}", "--name", "unknown", "--prune")
    assert "keep     user ann" in apply(server, "buckets: [photos]")
    check_everything(server.restart())
    actions = predicted(server, "buckets: [photos]", "--prune")
    kept = [entry for entry, action in actions.items() if action != "delete"]
    assert kept == ["bucket archive", "bucket archive object_lock", "bucket archive versioning", "bucket photos versioning"]
    root = server.client()
    assert names(root) == ["archive", "photos"] and root.get_object(Bucket="photos", Key="a")["Body"].read() == b"a"
    assert iam_client(server).list_users()["Users"] == [] and "photos" not in run(server, "admin", "limit", "list")
    for read in (root.get_bucket_policy, root.get_bucket_lifecycle_configuration, root.get_bucket_cors, root.get_bucket_tagging):
        assert refused(read, Bucket="photos")[1].startswith("NoSuch")
    assert SECRET not in server.log()


def test_the_exit_code_reports_what_still_differs(make_server):
    server = make_server().start()
    apply(server, YAML)
    iam_client(server).update_access_key(UserName="ann", AccessKeyId="ANNSACCESSKEY000", Status="Inactive")
    server.client().delete_public_access_block(Bucket="photos")
    server.client().put_bucket_acl(Bucket="photos", ACL="public-read")
    changed = YAML.replace("access: download", "access: private").replace("versioning: true", "versioning: false")
    differing = dict.fromkeys(["key ANNSACCESSKEY000", "bucket photos versioning", "bucket photos access"], "differs")
    assert predicted(server, changed, code=1) == differing | {"bucket photos policy": "delete"}
    actions = predicted(server, "buckets: [new, {name: archive, versioning: suspended}]", "--prune", code=1)
    assert actions["bucket archive versioning"] == "refused" and "new" not in names(server.client())


def test_tags_that_control_access_stay_when_their_bucket_leaves_the_file(make_server):
    server = make_server().start()
    apply(server, "buckets: [other, {name: vault, tags: {class: secret}}, {name: plain, tags: {team: web}}]")
    server.client().put_bucket_abac(Bucket="vault", AbacStatus={"Status": "Enabled"})
    actions = predicted(server, "buckets: [other]", "--prune", code=1)
    assert (actions["bucket vault tags"], actions["bucket plain tags"]) == ("differs", "delete")
    assert predicted(server, "buckets: [other, vault]", "--prune") == {"bucket vault tags": "delete"}


def test_only_the_client_reads_secrets(make_server):
    server = make_server(environment={"OF_ANN": "of-the-server"}).start()
    (server.root / "secret").write_text("from-a-file\r\n")
    plan = "users: [{name: ann, policies: [consoleAdmin], keys: [{access_key: ANN, %s}]}]"
    assert "not set" in apply(server, plan % "secret_key_env: OF_ANN", code=2)
    for source in ("secret_key_env: OF_ANN", f"secret_key_file: {server.root}/secret"):
        status, refusal = ask(server, "POST", "/admin/v2/plans", {"name": "web", "content": plan % source})
        assert status == 400 and "`secrets`" in refusal["message"]
    for source, secret in [("secret_key_env: OF_ANN", "of-the-client"), ("secret_key_file: secret", "from-a-file")]:
        apply(server, plan % source, OF_ANN="of-the-client")
        assert names(s3_client(server.endpoint, "ANN", secret)) == []
    assert "root user" in apply(server, YAML, "--dry-run", code=1, AWS_ACCESS_KEY_ID="ANN", AWS_SECRET_ACCESS_KEY="from-a-file")


@pytest.mark.nightly
def test_a_store_of_an_earlier_release_takes_plans_after_its_upgrade(tmp_path):
    store = KeptStore(tmp_path, "one").unpack(RELEASES / "0.1/one.tar.xz")
    try:
        [server] = store.start().nodes
        assert "upgrade finish" in apply(server, "buckets: [planned]", code=1)
        run(server, "admin", "upgrade", "finish", "--yes")
        assert predicted(server, "buckets: [planned]") == {"bucket planned": "create"}
    finally:
        store.kill()
