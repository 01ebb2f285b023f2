"""The console in Chromium, as a user works it: by the labels of fields and buttons.

With STONECROP_TEST_SCREENSHOTS=DIR, every page that is audited is saved there in light, dark and phone width.
"""

import contextlib
import os
import pathlib
import shutil
import urllib.parse

import boto3
import pytest
from playwright.sync_api import expect, sync_playwright

from support.stonecrop import ACCESS_KEY, PATIENCE, REGION, SECRET_KEY

JAVASCRIPT = pathlib.Path(__file__).parents[1] / "javascript"
AXE = JAVASCRIPT / "node_modules/axe-core/axe.min.js"
RESOLVER_RULES = "MAP nas.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"
FLAGS = [f"--host-resolver-rules={RESOLVER_RULES}", "--no-proxy-server", "--disable-gpu"]
PAGE_SIZE_MAX = 100 << 10
WAIT_MILLISECONDS = 30_000 * PATIENCE
# Colour scheme, width, and the rules of axe-core. The light one is last: tests go on in it.
LOOKS = {"dark": ("dark", 1280, {"runOnly": ["color-contrast"]}), "phone": ("light", 390, None), "light": ("light", 1280, {})}
MARKUP = """"'></textarea></title><img src=x id=planted><script id=planted>throw 1</script>&amp;"""
HOSTILE = f"{MARKUP}\u202egnp.exe\u200f\x1b[31m\r\n\x07+%41"
# The page with its style sheet and scripts.
SIZE = """() => performance.getEntries().filter(one => one.entryType == 'navigation' || one.name.includes('/assets/'))
    .reduce((sum, one) => sum + one.decodedBodySize, 0)"""


@contextlib.contextmanager
def launch():
    # The headless shell takes about half the CPU time of the whole browser.
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    if not program or not AXE.exists():
        pytest.skip("needs chromium and npm")
    expect.set_options(timeout=WAIT_MILLISECONDS)
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program, args=FLAGS)


def launch_with_pdf_viewer(running):
    """Starts the whole browser beside `running`. The headless shell has no PDF viewer."""
    program = shutil.which("chromium")
    if not program:
        pytest.skip("needs chromium")
    return contextlib.closing(running.browser_type.launch(executable_path=program, args=FLAGS))


def client(server, service, access_key=ACCESS_KEY, secret_key=SECRET_KEY, token=None):
    keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key, "aws_session_token": token}
    return boto3.client(service, endpoint_url=server.endpoint, region_name=REGION, **keys)


class Tab:
    """One user's browser at the console with the address `url`."""

    def __init__(self, chromium, url, **options):
        self.url = url
        self.context = chromium.new_context(**options)
        self.context.set_default_timeout(WAIT_MILLISECONDS)
        self.page = self.context.new_page()
        self.main = self.page.locator("main")
        self.faults = []
        self.page.on("pageerror", lambda error: self.faults.append(str(error)))
        self.page.on("console", lambda said: "Content Security Policy" in said.text and self.faults.append(said.text))

    def close(self):
        self.context.close()
        assert not self.faults

    def address(self, page, **parameters):
        return f"{self.url}/console/{page}?{urllib.parse.urlencode(parameters)}".rstrip("?")

    def go(self, page, **parameters):
        return self.page.goto(self.address(page, **parameters))

    def log_in(self, access_key=ACCESS_KEY, secret_key=SECRET_KEY):
        self.page.goto(self.url)
        self.submit("Log in", {"Access key": access_key, "Secret key": secret_key})
        return self

    def card(self, title):
        return self.page.locator("section").filter(has=self.page.get_by_role("heading", name=title, exact=True))

    def fill(self, fields, within=None):
        for label, value in fields.items():
            field = (within or self.page).get_by_label(label).and_(self.page.locator(":is(input, select, textarea):visible")).last
            if isinstance(value, bool):
                field.set_checked(value)
            elif field.evaluate("field => field.tagName") == "SELECT":
                field.select_option(label=value)
            else:
                field.fill(value)

    def press(self, button, within=None):
        (within or self.page).get_by_role("button", name=button, exact=True).first.click()

    def follow(self, link):
        with self.page.expect_navigation():
            self.main.get_by_role("link", name=link).first.click()

    def attempt(self, button, fields=None, within=None, confirm=False):
        """Sends a form, and waits for what comes of it. Returns the refusal, if there is one."""
        self.fill(fields or {}, within)
        self.main.evaluate("main => { main.dataset.old = ''; document.getElementById('refusal')?.remove() }")
        self.press(button, within)
        if confirm:
            self.press("Confirm")
        self.page.locator("main:not([data-old]), #refusal").wait_for()
        self.page.wait_for_load_state()
        # On a slow machine, a restore or a merge leads to its progress page.
        if self.page.locator("#run").count():
            self.page.locator("#run .notice").wait_for()
            if refusal := self.page.locator("#run .bad").all_inner_texts():
                return refusal[0]
            self.follow("Continue")
        return "".join(self.page.locator("#refusal").all_inner_texts())

    def submit(self, *arguments, **options):
        refusal = self.attempt(*arguments, **options)
        assert not refusal, refusal

    def dialog(self, title, button, fields=None, confirm=False):
        self.press(title)
        self.submit(button, fields, self.page.get_by_role("dialog", name=title), confirm)

    def sees(self, text):
        expect(self.main).to_contain_text(text)

    def snippet(self, title):
        return self.page.locator("figure").filter(has=self.page.get_by_label(f"Copy: {title}")).locator("pre").text_content()

    def drop(self, *paths):
        """Drags files and folders in from the desktop."""
        session = self.context.new_cdp_session(self.page)
        data = {"items": [], "files": list(map(str, paths)), "dragOperationsMask": 1}
        for kind in ["dragEnter", "dragOver", "drop"]:
            session.send("Input.dispatchDragEvent", {"type": kind, "x": 600, "y": 300, "data": data})

    def check_size(self):
        size = self.page.evaluate(SIZE)
        assert 10_000 < size < PAGE_SIZE_MAX, f"{size} bytes at {self.page.url[:100]}"

    def check_hostile(self):
        """The page shows a hostile name, as text."""
        self.sees("id=planted")
        assert self.page.locator("#planted").count() == 0, self.page.url
        assert not set(self.page.locator("html").text_content()) & set("\u202e\u200f\x1b\x07"), self.page.url
        self.check_size()

    def audit(self, name):
        """The page is small, fits a phone, and axe-core has no serious finding."""
        self.check_size()
        self.page.evaluate(AXE.read_text() + ";0")
        for look, (scheme, width, rules) in LOOKS.items():
            self.page.emulate_media(color_scheme=scheme)
            self.page.set_viewport_size({"width": width, "height": 760})
            if folder := os.environ.get("STONECROP_TEST_SCREENSHOTS"):
                self.page.screenshot(path=f"{folder}/{name}-{look}.png", full_page=True, caret="initial")
            assert self.page.evaluate("document.documentElement.scrollWidth") <= width, f"{name} is too wide: {look}"
            if rules is not None:
                found = self.page.evaluate("async rules => (await axe.run(rules)).violations", rules | {"preload": False})
                serious = [(one["id"], one["nodes"][0]["html"]) for one in found if one["impact"] in ("serious", "critical")]
                assert not serious, f"{name}, {look}: {serious}"
