"""The console's object browser in a real browser: zip files, moves, sorting, search, previews and uploads."""

import concurrent.futures
import contextlib
import datetime
import io
import json
import re
import wave
import zipfile

import pytest
from playwright.sync_api import expect

from support.browser import HOSTILE, MARKUP, Tab, launch_with_pdf_viewer
from support.stonecrop import Server, body, wait_until

MIB = 1 << 20
PDF = b"""%PDF-1.4
1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj
2 0 obj <</Type/Pages/Kids[3 0 R]/Count 1>> endobj
3 0 obj <</Type/Page/Parent 2 0 R/MediaBox[0 0 300 200]/Contents 4 0 R>> endobj
4 0 obj <</Length 27>> stream
0 .5 0 rg 50 50 200 90 re f
endstream endobj
trailer <</Root 1 0 R>>
%%EOF"""
RECORD_VIDEO = """async () => {
    const canvas = document.createElement('canvas'), paint = canvas.getContext('2d'), parts = [];
    const recorder = new MediaRecorder(canvas.captureStream(), {mimeType: 'video/webm;codecs=vp8'});
    recorder.ondataavailable = ({data}) => parts.push(data);
    recorder.start(50);
    for (let frame = 0; new Blob(parts).size < 1500; frame++) {
        paint.fillStyle = `hsl(${9 * frame} 60% 50%)`;
        paint.fillRect(frame % 200, 20, 90, 90);
        await new Promise(done => setTimeout(done, 30));
    }
    await new Promise(done => { recorder.onstop = done; recorder.stop() });
    return [...new Uint8Array(await new Blob(parts).arrayBuffer())];
}"""


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    server = Server(tmp_path_factory.mktemp("objects")).start()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def s3(own):
    return own.client()


@pytest.fixture
def tab(open_tab, own):
    return open_tab(own).log_in()


def fill(s3, bucket, objects, **more):
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda key: s3.put_object(Bucket=bucket, Key=key, Body=objects[key], **more), objects))


def keys(s3, bucket):
    return [one["Key"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket) for one in page.get("Contents", [])]


def contents(s3, bucket):
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys(s3, bucket)}


def deny(s3, bucket, action, key):
    statement = {"Effect": "Deny", "Principal": "*", "Action": action, "Resource": f"arn:aws:s3:::{bucket}/{key}"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statement}))


def shown(tab):
    return tab.page.locator("a.entry").all_inner_texts()


def unzip(tab, role, name):
    with tab.page.expect_download() as download:
        tab.main.get_by_role(role, name=name).click()
    with zipfile.ZipFile(download.value.path()) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def test_a_folder_and_a_selection_are_downloaded_as_zip_files(tab, s3, bucket):
    files = {"day 1/ü+.bin": body(3 * MIB), "empty/": b"", "none.txt": b""}
    fill(s3, bucket, {f"trip/{name}": content for name, content in files.items()} | {"trip/": b"", "trips": b"x"})
    tab.go("objects", bucket=bucket, prefix="trip/")
    assert unzip(tab, "link", "Download as zip") == files
    assert "Select an object" in tab.attempt("Download")
    deny(s3, bucket, "s3:GetObject", "trip/day*")
    tab.fill({"day 1/": True, "none.txt": True})
    assert unzip(tab, "button", "Download") == {"none.txt": b"", "MISSING OBJECTS.txt": "AccessDenied: trip/day 1/ü+.bin\n".encode()}


def test_hostile_names_stay_text_in_pages_and_zip_files(tab, s3, bucket):
    names = [HOSTILE, "../../up", "/root", "C:\\x", "a", "A", "a/b", "a/", "con.txt", "é" * 400]
    fill(s3, bucket, {name: name.encode() for name in names})
    tab.go("objects", bucket=bucket)
    files = unzip(tab, "link", "Download as zip")
    assert sorted(files.values()) == sorted(name.encode() for name in names)
    assert all(re.fullmatch(r"[^\\:<>]*[^. ]", part) and part.isprintable() for path in files for part in path.split("/"))
    tab.go("search", bucket=bucket, name="planted")
    tab.check_hostile()
    tab.submit("Move", {"Select all": True})
    tab.check_hostile()
    tab.submit("Move", {"Destination folder": "moved"})
    assert contents(s3, bucket)[f"moved/{HOSTILE}"] == HOSTILE.encode()


def test_rename_move_and_copy_overwrite_nothing_unasked(tab, s3, bucket):
    s3.create_bucket(Bucket="archive")
    fill(s3, "archive", {"2026/new/b": b"theirs"})
    fill(s3, bucket, {"old/a": b"a", "old/b": b"b", "one": b"1", "two": b"2"}, Tagging="k=v", ServerSideEncryption="AES256")
    tab.go("object", bucket=bucket, key="one")
    tab.submit("Rename")
    assert "already exists" in tab.attempt("Rename", {"New name": "two"})
    tab.submit("Rename", {"New name": "three"})
    tab.submit("Rename", {"old/": True})
    tab.submit("Rename", {"New name": "new"})
    tab.submit("Move", {"new/": True})
    assert "overlaps" in tab.attempt("Move", {"Destination folder": "new/below"})
    assert "does not exist" in tab.attempt("Move", {"Destination bucket": "mistyped"})
    assert "only the name" in tab.attempt("Move", {"Destination bucket": "archive/2026"})
    tab.audit("move")
    tab.submit("Move", {"Destination bucket": "archive", "Destination folder": "/2026"})
    tab.sees("Moved 1 object. Skipped 1 object")
    assert contents(s3, "archive") == {"2026/new/a": b"a", "2026/new/b": b"theirs"}
    moved = s3.get_object(Bucket="archive", Key="2026/new/a")
    assert (moved["TagCount"], moved["ServerSideEncryption"]) == (1, "AES256")
    tab.submit("Copy", {"new/": True})
    tab.submit("Copy", {"Destination bucket": "archive", "Destination folder": "2026", "Overwrite": True}, confirm=True)
    assert contents(s3, "archive")["2026/new/b"] == b"b"
    deny(s3, "archive", "s3:PutObject", "*")
    tab.submit("Move", {"two": True})
    assert "Moved 0 objects. Stopped at" in tab.attempt("Move", {"Destination bucket": "archive"})
    assert contents(s3, bucket) == {"new/b": b"b", "three": b"1", "two": b"2"}


@pytest.mark.nightly
def test_a_large_folder_is_paged_sorted_copied_and_searched_in_steps(tab, s3, bucket):
    fill(s3, bucket, {f"a/{number:04}": bytes(number) for number in range(1020)})
    tab.go("objects", bucket=bucket, prefix="a/")
    pages = []
    for link in ["Next page", "Next page", "Previous page", "Previous page", "Size"]:
        pages.append(shown(tab))
        tab.check_size()
        tab.follow(link)
    assert pages == pages[::-1] and int(pages[0][-1]) + 1 == int(pages[1][0])
    tab.sees("Sorting covers only the loaded entries")
    seen = shown(tab)
    while tab.page.locator("[rel=next]").count():
        tab.follow("Next page")
        seen += shown(tab)
    assert list(map(int, seen)) == [*range(999, -1, -1), *range(1019, 999, -1)]
    tab.go("objects", bucket=bucket)
    tab.submit("Copy", {"a/": True})
    tab.fill({"Destination folder": "b"})
    tab.press("Copy")
    expect(tab.page.locator(".notice.good")).to_have_text("Copied 1,020 objects.", timeout=300_000)
    assert len(keys(s3, bucket)) == 2040
    fill(s3, bucket, {"z": b""}, Tagging="k=v")
    tab.go("search", bucket=bucket, tag="k")
    tab.sees("Nothing matched among these")
    while not shown(tab):
        tab.follow("Continue the search")
    assert shown(tab) == ["z"]


def test_search_by_name_size_date_and_tag(tab, s3, bucket):
    fill(s3, bucket, {"in/Report.pdf": bytes(3000), "in/photo.jpg": bytes(10), "in/song.mp3": b"", "report": b""})
    fill(s3, bucket, {"in/deep/report.csv": bytes(1024)}, Tagging="team=a%20b%2Bc")
    tab.go("objects", bucket=bucket, prefix="in/", sort="size")
    assert shown(tab) == ["deep/", "song.mp3", "photo.jpg", "Report.pdf"]
    assert len({icon.get_attribute("d") for icon in tab.page.locator("a.entry path").all()}) == 4
    tab.audit("objects-sorted")
    tab.submit("Find", {"Search by prefix": "REPORT"})
    tab.sees("Nothing matched")
    tab.follow("Search subfolders")
    assert shown(tab) == ["Report.pdf", "deep/report.csv"]
    tab.audit("search")
    day = s3.head_object(Bucket=bucket, Key="in/deep/report.csv")["LastModified"].date()
    for fields, expected in [
        ({"Minimum size": "2", "Unit": "KiB"}, ["Report.pdf"]),
        ({"Minimum size": "", "Maximum size": "1", "Modified from": str(day), "Modified until": str(day)}, ["deep/report.csv"]),
        ({"Maximum size": "", "Tag name": "team", "Tag value": "a b+c"}, ["deep/report.csv"]),
        ({"Modified from": str(day + datetime.timedelta(days=1)), "Modified until": ""}, []),
    ]:
        tab.submit("Search", fields)
        assert shown(tab) == expected, fields
    tab.sees("Nothing matched.")


def test_media_is_previewed_by_ranges_outside_the_origin(tab, own, s3, bucket):
    sound = io.BytesIO()
    with wave.open(sound, "wb") as writer:
        writer.setparams((1, 1, 8000, 0, "NONE", ""))
        writer.writeframes(bytes(16_000))
    fill(s3, bucket, {"a.wav": sound.getvalue(), "a.webm": bytes(tab.page.evaluate(RECORD_VIDEO))})
    for key, element, name, expected in [("a.wav", "audio", "duration", 2), ("a.webm", "video", "videoWidth", 300)]:
        with tab.page.expect_response(lambda response: response.url.startswith(own.endpoint)) as response:
            tab.go("object", bucket=bucket, key=key)
        assert response.value.status == 206
        expect(tab.page.locator(element)).to_have_js_property(name, expected)
    tab.audit("object-video")
    fill(s3, bucket, {"b.pdf": b"<p>", "b.mp4": b"<p>"}, ContentType="text/html")
    tab.go("object", bucket=bucket, key="b.pdf")
    assert tab.context.request.get(tab.page.locator("iframe").get_attribute("src")).headers["content-type"] == "application/pdf"
    tab.go("object", bucket=bucket, key="b.mp4")
    tab.sees("cannot play")


def test_a_pdf_is_previewed_outside_the_origin(chromium, own, s3, bucket):
    fill(s3, bucket, {"a.pdf": PDF})
    with launch_with_pdf_viewer(chromium) as whole, contextlib.closing(Tab(whole, f"http://127.0.0.1:{own.admin_port}")) as tab:
        page = tab.log_in().page
        tab.go("object", bucket=bucket, key="a.pdf")
        wait_until(lambda: page.title() and any(frame.url.startswith("chrome-extension:") for frame in page.frames), 60, "the viewer")
        assert page.locator("iframe").evaluate("frame => frame.contentDocument") is None
        tab.audit("object-pdf")


def test_the_encoding_of_a_text_is_detected_or_chosen(tab, s3, bucket):
    for text, encoding, kind in [("€" * 6000, "utf-8", ""), ("Zürich €", "cp1252", ""), ("東京", "sjis", "; charset=Shift_JIS")]:
        fill(s3, bucket, {"a": text.encode(encoding)}, ContentType=f"text/plain{kind}")
        tab.go("object", bucket=bucket, key="a")
        tab.sees(text[:20])
    fill(s3, bucket, {"a": "Привет".encode("cp1251"), "binary": body(5000)})
    tab.page.reload()
    tab.submit("Show", {"Text encoding (guessed)": "Cyrillic (Windows-1251)"})
    tab.sees("Привет")
    tab.go("object", bucket=bucket, key="binary")
    tab.sees("No preview")


@pytest.mark.nightly
def test_an_upload_is_cancelled_or_resumed_after_a_reload(tab, s3, bucket, tmp_path):
    file, content = tmp_path / "film.bin", body(33 * MIB)
    file.write_bytes(content)
    tab.page.on("dialog", lambda dialog: dialog.accept())
    tab.go("objects", bucket=bucket)
    tab.page.route(re.compile("part=3"), lambda route: None)
    with tab.page.expect_request(re.compile("part=3")):
        tab.drop(file)
    tab.sees(re.compile(r"film.bin32.0 MiB of 33.0 MiB · .*/s · .* left"))
    tab.press("Cancel", tab.page.locator("#uploads li"))
    tab.sees("Uploaded 0 of 1 file.")
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
    with tab.page.expect_request(re.compile("part=3")):
        tab.drop(file)
    tab.audit("uploading")
    tab.page.reload()
    tab.page.unroute_all(behavior="ignoreErrors")
    tab.sees("32.0 MiB of 33.0 MiB are stored")
    tab.audit("upload-interrupted")
    file.write_bytes(b"changed" + content[7:])
    parts = []
    tab.page.on("request", lambda request: parts.extend(re.findall(r"part=(\d+)", request.url)))
    tab.page.get_by_label("Resume").set_input_files(file)
    tab.sees("Uploaded 1 of 1 file.")
    assert parts == ["1", "3"] and contents(s3, bucket) == {"film.bin": file.read_bytes()}
    s3.create_multipart_upload(Bucket=bucket, Key=f"{MARKUP}\u202e")
    tab.follow("Unfinished uploads")
    tab.check_hostile()
    tab.audit("unfinished")
    tab.submit("Discard", confirm=True)
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_a_rename_asks_before_it_replaces_a_null_version(tab, s3, bucket):
    for status in ["Enabled", "Suspended"]:
        fill(s3, bucket, {"a": f"before {status}".encode()})
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
    tab.go("object", bucket=bucket, key="a")
    tab.submit("Rename")
    tab.fill({"New name": "b"})
    tab.press("Rename")
    expect(tab.page.locator("#confirm")).to_contain_text("Versioning is suspended")
    assert s3.get_object(Bucket=bucket, Key="a", VersionId="null")["Body"].read() == b"before Enabled"


def test_consent_to_overwrite_covers_only_its_own_drop(tab, s3, bucket, tmp_path):
    fill(s3, bucket, {"a": b"old", "b": b"old"})
    tab.go("objects", bucket=bucket)
    tab.page.route(re.compile("key=slow"), lambda route: None)
    drops = [("slow", None), ("slow", None), ("a", "Confirm"), ("b", "Cancel")]
    for count, (name, answer) in enumerate(drops, 1):
        (tmp_path / name).write_bytes(b"new")
        tab.drop(tmp_path / name)
        # Drops are delivered asynchronously, so the next one waits until this one is queued.
        tab.sees(f"of {count} file")
        if answer:
            tab.press(answer, tab.page.locator("#confirm"))
    tab.submit("Copy", {"Select all": True})
    tab.sees(re.compile("1 of 4 files done.*slow: Another upload.*b: The object already exists"))
    assert contents(s3, bucket) == {"a": b"new", "b": b"old"}
