"""The console over plain HTTP, and the elements of its pages in a browser."""

import re
import urllib.parse

import urllib3
from playwright.sync_api import expect

from support.stonecrop import ACCESS_KEY, SECRET_KEY

HTTP = urllib3.PoolManager(retries=False)


class Visitor:
    """Keeps the last cookie and the token of the last page."""

    def __init__(self, server, headers=None):
        self.url = f"http://127.0.0.1:{server.admin_port}"
        self.headers = {"Origin": self.url} | (headers or {})
        self.token = ""

    def ask(self, method, page, /, headers=None, **fields):
        form = None if method == "GET" else urllib.parse.urlencode({"token": self.token} | fields)
        answer = HTTP.request(method, f"{self.url}/console/{page}", body=form, headers=self.headers | (headers or {}))
        if "Set-Cookie" in answer.headers:
            self.headers["Cookie"] = answer.headers["Set-Cookie"].split(";")[0]
        if found := re.search(rb'name="token" value="(\w+)"', answer.data):
            self.token = found[1].decode()
        return answer

    def log_in(self):
        self.ask("GET", "login")
        assert self.ask("POST", "login?next=//example.com", name=ACCESS_KEY, secret=SECRET_KEY).headers["Location"] == "/console/"
        assert "default-src 'none'; script-src 'self';" in self.ask("GET", "").headers["Content-Security-Policy"]
        return self


def tabs(tab):
    return tab.page.locator("nav.tabs a").all_inner_texts()


def forms(tab, page, **about):
    assert tab.go(page, **about).ok, page
    return set(tab.main.locator("button[name=do]").evaluate_all("all => all.map(one => one.value)"))


def place(tab):
    return dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(tab.page.url).query))


def question(tab, button):
    """Returns the prompt that `button` causes, and declines it."""
    tab.press(button)
    dialog = tab.page.locator("#confirm[open]")
    text = dialog.inner_text()
    tab.press("Cancel", dialog)
    expect(tab.page.locator("[aria-busy]")).to_have_count(0)
    return text
