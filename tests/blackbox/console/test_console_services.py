"""The console's pages for notifications, backups and shadows, and the pointer to it at the S3 address."""

import pytest

from support.browser import MARKUP, client
from support.errors import code
from support.identities import allow, policy
from support.notifications import HOOK, configure, rule, status
from support.receiver import HTTP, Receiver
from support.stonecrop import ACCESS_KEY, SECRET_KEY, wait_until
from support.tls import SecureServer, issue
from support.two_sites import add_site, commands

BROWSER = {"Accept": "text/html,*/*", "Upgrade-Insecure-Requests": "1"}


@pytest.fixture
def own(make_server):
    with Receiver() as hook:
        server = make_server(flags=["--notify", f"hook={hook.url}"]).start()
        server.hook = hook
        server.client().create_bucket(Bucket="photos")
        yield server


def rules(s3):
    return {name: found for name, found in s3.get_bucket_notification_configuration(Bucket="photos").items() if name != "ResponseMetadata"}


def test_rules_survive_edits_and_a_target_shows_its_backlog(own, open_tab):
    s3, odd = own.client(), f" {MARKUP}\u202e\n "
    topic = rule(events=["s3:ObjectAcl:Put", "s3:ObjectRemoved:*"], Suffix=odd, Prefix="") | {"Id": odd, "TopicArn": "arn:aws:sns:x:1:hook"}
    del topic["QueueArn"]
    given = {"TopicConfigurations": [topic], "QueueConfigurations": [rule("arn:minio:sqs::hook:webhook", prefix="in/*")]}
    s3.put_bucket_notification_configuration(Bucket="photos", NotificationConfiguration=given)
    expected = rules(s3)
    tab = open_tab(own).log_in()
    tab.go("events", bucket="photos")
    tab.dialog("Add a rule", "Add", {"Key ends with": ".jpg", "Rule name": "thumbnails"})
    expected["QueueConfigurations"].append(rule(HOOK, ["s3:ObjectCreated:*"], suffix=".jpg") | {"Id": "thumbnails"})
    tab.check_hostile()
    tab.audit("events")
    tab.follow("Edit")
    tab.audit("event-rule")
    stale = tab.page.url
    tab.submit("Save", {"Tags changed": True})
    expected["TopicConfigurations"][0]["Events"].append("s3:ObjectTagging:*")
    assert rules(s3) == expected
    tab.submit("Delete", confirm=True)
    assert rules(s3) == {"QueueConfigurations": expected["QueueConfigurations"]}
    assert tab.page.goto(stale).status == 409

    tab.go("notifications")
    tab.submit("Test")
    assert own.hook.taken()[0]["Event"] == "s3:TestEvent"
    own.hook.answer = lambda body: 500
    s3.put_object(Bucket="photos", Key="a.jpg")
    wait_until(lambda: status(own)["hook"]["error"])
    tab.page.reload()
    tab.sees("Failing 1 event")
    assert "500" in tab.attempt("Test")
    tab.audit("notifications")
    tab.submit("Discard", confirm=True)
    assert status(own)["hook"]["waiting"] == 0
    tab.go("events", bucket="photos")
    tab.submit("Delete all rules", confirm=True)
    assert rules(s3) == {}


def test_backups_are_told_from_replication_and_a_reader_gets_no_buttons(own, open_tab, tmp_path):
    s3, iam, run = own.client(), client(own, "iam"), commands(tmp_path / "user", own.endpoint)
    s3.create_bucket(Bucket="saved")
    configure(s3, "photos", rule())
    add_site(run, "self", own.endpoint, "--hold", "35d")
    run("replicate", "photos", "self", "--to", "copy")
    run("backup", "init", "vault", "--key-file", "vault.key")
    run("backup", "run", "vault", "--key-file", "vault.key", "saved")
    run("replicate", "status", "photos", "--wait", "1m")
    iam.create_user(UserName="reader")
    reads = policy(allow(["admin:ServerInfo", "admin:DescribeBatchJob"]), allow(["s3:Get*", "s3:List*"]))
    iam.put_user_policy(UserName="reader", PolicyName="reads", PolicyDocument=reads)
    key = iam.create_access_key(UserName="reader")["AccessKey"]
    tab = open_tab(own).log_in(key["AccessKeyId"], key["SecretAccessKey"])
    pages = [("replication", ""), ("notifications", ""), ("shadows", ""), ("events", "photos")]
    for page, bucket in [*pages, ("bucket-replication", "photos"), ("bucket-replication", "copy")]:
        assert tab.go(page, bucket=bucket).status == 200
        assert tab.main.locator("button").all_text_contents() == [], page
    tab.go("backups")
    assert tab.main.locator(".badge").all_inner_texts() == ["None known", "None known", "Recent"]
    tab.audit("backups")
    own.flags += ["--backup-max-age", "1s"]
    own.restart()
    tab.log_in()
    # This page does not refresh itself.
    wait_until(lambda: tab.go("backups") and "savedOverdue" in tab.main.text_content(), what="an overdue backup")


def test_a_shadow_is_finished_and_another_abandoned(make_server, open_tab):
    old, new, odd = make_server().start(), make_server().start(), f"{MARKUP}\u202e"
    source, s3 = old.client(), new.client()
    source.create_bucket(Bucket="photos")
    source.put_object(Bucket="photos", Key="kept", Body=b"old")
    tab = open_tab(new).log_in()
    fields = {"Source URL": f"{old.endpoint}/photos", "Access key": ACCESS_KEY, "Secret key": SECRET_KEY}
    for bucket in ["photos", "given-up"]:
        tab.go("shadows")
        tab.dialog("Start a shadow", "Start", {"empty bucket": bucket} | fields)
    tab.dialog("Limit the rate", "Save", {"Limit in": "1.5"})
    tab.dialog("Change address or keys", "Save", fields)
    tab.sees("1.5 MiB/s")
    tab.sees("Paused")
    tab.audit("shadow")
    tab.submit("Abandon", confirm=True)
    assert code(s3.head_object, Bucket="given-up", Key="kept") == "404"
    s3.put_object(Bucket="photos", Key=odd, Body=b"here")
    tab.go("shadows")
    tab.audit("shadows")
    source.put_object(Bucket="photos", Key=odd, Body=b"late")
    tab.follow("photos")
    tab.submit("Resume and finish", confirm=True)
    tab.sees("Complete, with conflicts")
    tab.check_hostile()
    tab.audit("shadow-complete")
    old.stop()
    assert s3.get_object(Bucket="photos", Key="kept")["Body"].read() == b"old"


def test_only_a_browser_at_the_s3_root_is_pointed_to_the_console(make_server, open_tab):
    server = make_server(flags=["--domain", "s3.test", "--website-domain", "web.test"]).start()
    tab = open_tab(server)
    tab.page.goto(server.endpoint)
    tab.follow("/console/")
    tab.sees("Log in")

    def get(headers, path="/"):
        return HTTP.request("GET", server.endpoint + path, headers=headers)

    assert get(BROWSER).status == get({}).status
    assert b"ssh -L" in get(BROWSER | {"Host": "s3.test"}).data
    assert b"console" not in get(BROWSER | {"Host": "photos.web.test"}).data
    others = [{}, {"Accept": "text/html, image/gif, */*"}, BROWSER | {"Authorization": "x"}, BROWSER | {"Host": "photos.s3.test"}]
    for response in [*map(get, others), get(BROWSER, "/?x-id=ListBuckets"), get(BROWSER, "/photos")]:
        assert response.data.startswith(b"<?xml")
    command = ["off" if word == f"127.0.0.1:{server.admin_port}" else word for word in server.command()]
    server.command = lambda: command
    server.restart()
    assert get(BROWSER).data.startswith(b"<?xml")


def test_the_pointer_is_accessible_and_works_with_tls(open_tab, tmp_path, request):
    certificates = issue(tmp_path / "certificates", "s3.test").parent
    server = SecureServer(tmp_path / "server", flags=["--certs-dir", str(certificates)])
    request.addfinalizer(server.kill)
    tab = open_tab(server.start(), ignore_https_errors=True)
    tab.page.goto(server.endpoint)
    tab.check_size = lambda: None  # The check expects the console's style sheet.
    tab.audit("pointer")
    tab.follow("/console/")
    tab.sees("Log in")
