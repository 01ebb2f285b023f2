"""Storage classes in the console, in a real browser. The command line and boto3 check the results."""


import pytest

from support.console_classes import OBJECTS, classes, contents, fill, pools, wait_for_rewrite
from support.stonecrop import ACCESS_KEY, REGION, SECRET_KEY, admin, wait_until


def preview(tab, button, fields=None):
    """Sends a form, and returns the text of the confirmation dialog, which it then cancels."""
    tab.fill(fields or {})
    tab.press(button)
    dialog = tab.page.locator("#confirm")
    dialog.wait_for()
    text = dialog.inner_text()
    tab.press("Cancel", dialog)
    tab.page.locator("form[aria-busy]").wait_for(state="detached")
    return text


def test_a_store_without_parity_gains_it_by_the_suggestion(make_server, open_tab):
    server = make_server(flags=["--erasure", "1+0"]).start()
    fill(server)
    assert admin(server.admin_port, "disk", "add", "1", str(server.root / "second")).returncode == 0
    assert admin(server.admin_port, "rebalance", "pause").returncode == 0
    tab = open_tab(server).log_in()
    tab.sees("stonecrop admin class set STANDARD --erasure 1+1")
    tab.follow("Change to 1+1")
    assert "6" in tab.attempt("Preview the change", {"Erasure code": "4+2"}), "the refusal has the number of disks"
    tab.audit("class")
    assert "as 1+1 on 2 disks" in preview(tab, "Preview the change", {"Erasure code": "1+1"})
    assert pools(server)["STANDARD"]["erasure"] == "1+0", "a cancelled preview changes nothing"
    tab.submit("Preview the change", confirm=True)
    tab.sees("Former pool")
    tab.sees("paused")
    tab.dialog("Limit the rate", "Save", {"Limit": "50"})
    assert classes(server)["rewrite"]["rate_max"] == 50 << 20
    tab.audit("classes-rewriting")
    assert admin(server.admin_port, "rebalance", "resume").returncode == 0
    wait_for_rewrite(server)
    tab.go("classes")
    tab.sees("Finished")
    tab.follow("STANDARD")
    assert "lowers the fault tolerance" in preview(tab, "Preview the change", {"Erasure code": "1+0"})
    assert contents(server) == OBJECTS


@pytest.mark.nightly
def test_a_class_uses_labelled_disks_then_a_tier_and_is_removed(make_server, open_tab):
    server, cold = make_server(disks=3, flags=["--erasure", "2+1", "--quarantine", "0"]).start(), make_server().start()
    cold.client().create_bucket(Bucket="cold")
    tab = open_tab(server).log_in()
    for disk in ["disk1", "disk2"]:
        tab.go("nodes")
        tab.follow(disk)
        tab.dialog("Set the kind", "Save", {"New kind": "slow"})
    tab.go("classes")
    tab.follow("GLACIER_IR")
    tab.submit("Preview the change", {"Erasure code": "1+1", "Kind of disks": "slow", "Compress": True}, confirm=True)
    tab.sees("1+1, slow, lz4")
    fill(server, StorageClass="GLACIER_IR")

    tab.follow("GLACIER_IR")
    tier = {"Bucket URL": f"{cold.endpoint}/cold", "Region": REGION, "Access key": ACCESS_KEY}
    refusal = tab.attempt("Test the tier and preview", tier | {"Secret key": "not-the-secret"})
    assert refusal and "not-the-secret" not in refusal
    tab.audit("class-tier")
    tab.submit("Test the tier and preview", {"Secret key": SECRET_KEY}, confirm=True)
    wait_for_rewrite(server)
    assert cold.client().list_objects_v2(Bucket="cold")["KeyCount"] == len(OBJECTS)
    assert contents(server) == OBJECTS
    tab.go("classes")
    tab.audit("classes-tier")

    tab.go("object", bucket="kept", key="0")
    tab.sees("Storage class GLACIER_IR.")
    tab.dialog("Restore from the tier", "Start the restore", {"Days": "3"})
    wait_until(lambda: "expiry-date" in server.client().head_object(Bucket="kept", Key="0")["Restore"], what="the restore")
    tab.go("object", bucket="kept", key="0")
    tab.sees("Restored to the local disks until")
    tab.audit("object-restored")

    tab.go("classes")
    tab.follow("GLACIER_IR")
    assert SECRET_KEY not in tab.page.content()
    tab.submit("Remove", confirm=True)
    wait_for_rewrite(server)
    assert list(pools(server)) == ["STANDARD"] and contents(server) == OBJECTS


def test_the_confirmation_page_does_not_repeat_the_secret_of_a_tier(make_server, open_tab):
    """Without the script, the confirmation is a page that contains the fields of the form."""
    server, cold = make_server().start(), make_server().start()
    cold.client().create_bucket(Bucket="cold")
    tab = open_tab(server, java_script_enabled=False)
    tab.go("class", **{"class": "GLACIER"})
    tier = {"Bucket URL": f"{cold.endpoint}/cold", "Region": REGION, "Access key": ACCESS_KEY}
    for button, fields in [("Log in", {"Access key": ACCESS_KEY}), ("Test the tier and preview", tier), ("Confirm", {})]:
        assert SECRET_KEY not in tab.page.content()
        tab.fill(fields | {"Secret key": SECRET_KEY})
        with tab.page.expect_navigation():
            tab.press(button)
    assert pools(server)["GLACIER"]["tier"] == f"{cold.endpoint}/cold"
