"""Shows the console in headless Chromium."""

import contextlib
import os
import re
import shutil

from playwright.sync_api import Error, sync_playwright

from ..paths import ROOT
from ..processes import until

FLAGS = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync"]
TIMEOUT_MS = 120_000


@contextlib.contextmanager
def console_tab(cluster, url=None):
    """Yields a `Tab` in a new browser. Its last view stays in last.png.

    A script error, a broken security policy or an outside request fails the block."""
    with sync_playwright() as playwright:
        # Chromium has no sandbox for root.
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS,
                                             chromium_sandbox=os.geteuid() != 0)
        # Chromium does not know the CA of a test's own certificates.
        page = browser.new_page(viewport={"width": 1240, "height": 846}, device_scale_factor=1.5,
                                ignore_https_errors=bool(url))
        page.set_default_timeout(TIMEOUT_MS)
        tab = Tab(page, url or cluster.json("dev status")["console"])
        try:
            yield tab
        finally:
            # Playwright delivers events only during a call, so this also collects the last faults.
            with contextlib.suppress(Error):
                tab.shoot("last")
            browser.close()
    assert not tab.faults, "\n".join(tab.faults)


class Tab:
    def __init__(self, page, url):
        self.page = page
        self.url = url
        self.faults = []
        page.on("pageerror", lambda error: self.faults.append(error.stack or error.message))
        page.on("console", self.check_message)
        page.on("request", self.check_request)

    def check_message(self, message):
        if re.search("Security Policy|Trusted", message.text):
            self.faults.append(message.text)

    def check_request(self, request):
        if not request.url.startswith(("data:", "http://127.0.0.1:", "https://127.0.0.1:")):
            self.faults.append(f"the page asks for {request.url}")

    def open(self, place, url=None):
        self.page.goto(f"{url or self.url}#/{place}")

    def leave(self):
        self.page.goto("about:blank")

    def each(self, selector, expression):
        """Returns the value of a JavaScript expression for each element `it`, without waiting."""
        script = f"(selector) => [...document.querySelectorAll(selector)].map((it) => {expression})"
        return self.page.evaluate(script, selector)

    def texts(self, selector):
        return self.each(selector, "it.innerText")

    def has(self, selector, text=""):
        return any(text in it for it in self.texts(selector))

    def until(self, what, condition):
        try:
            until(what, condition)
        except AssertionError as error:
            error.add_note(f"The page says: {self.texts('main')}"[:2000])
            raise

    def sees(self, selector, text=""):
        """Waits for an element with this text, or with any."""
        self.until(f"`{selector}` with {text!r}", lambda: self.has(selector, text))

    def sees_no(self, selector, text=""):
        self.until(f"`{selector}` with {text!r} to go", lambda: not self.has(selector, text))

    def press(self, text, within="main"):
        """Clicks the first button or link with exactly this text."""
        exactly = re.compile(rf"^\s*{re.escape(text)}\s*$")
        self.page.locator(f"{within} :is(a, button)", has_text=exactly).first.click()

    def act(self, label, **fields):
        """Opens the dialog of an action, types the fields, and submits it."""
        self.press(label)
        self.sees("dialog[open]")
        for name, text in fields.items():
            self.page.locator(f"dialog [name={name.replace('_', '-')}]").press_sequentially(text)
        self.press(label, "dialog")

    def narrow(self):
        self.page.set_viewport_size({"width": 360, "height": 900})

    def fits(self):
        return self.each("html", "it.scrollWidth <= it.clientWidth") == [True]

    def shoot(self, name):
        return self.page.screenshot(path=f"{name}.png")

    def shoot_for_docs(self, name):
        picture = self.shoot(name)
        if os.environ.get("SEAM_RECORD"):
            (ROOT / f"docs/console/{name}.png").write_bytes(picture)
