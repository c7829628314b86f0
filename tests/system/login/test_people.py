"""Logs people in at the console, through Keycloak's form."""

import html
import json
import re
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest

from ..support.cluster import Cluster
from ..support.console.browser import console_tab
from ..support.counters import total
from ..support.login.company import (
    AUDIENCE,
    Keycloak,
    certify,
    company_ca,
    opener,
    secret_of,
)
from ..support.paths import PROGRAMS
from ..support.processes import Background, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl", "keycloak")]


class Company:
    """Has a console with TLS, and an admin's client file. Ann may use `ledger`, and Bob `menu`."""

    def __init__(self, start):
        self.keycloak = start(Keycloak(token_life_s=20))
        settings = self.keycloak.router_settings()
        self.cluster = start(Cluster("--metad 1 --segd 3", settings=settings))
        for person, topic in [("ann", "ledger"), ("bob", "menu")]:
            self.cluster.seam(f"topic create {topic} --ranges 1")
            self.cluster.seam(f"produce {topic}", stdin=f"only for {person}\n")
            self.cluster.seam(f"acl add --principal User:oidc:{person} --operation all",
                              "--topic", topic)
        self.url = self.keycloak.console_url
        Path("secret").write_text(secret_of("console"))
        keys = {"issuer": self.keycloak.issuer, "audience": AUDIENCE, "client_id": "console",
                "client_secret_file": "secret", "url": self.url, "ca_file": company_ca()}
        Path("oidc.toml").write_text("".join(f'{key} = "{it}"\n' for key, it in keys.items()))
        cert, key = certify("console", "/CN=console")
        self.console = start(Background(
            "console", PROGRAMS / "seam", "console", "--listen", urlsplit(self.url).netloc,
            "--tls-cert", cert, "--tls-key", key, "--oidc", "oidc.toml"))
        self.console.until("its address", lambda: self.url in self.console.out.read_text())
        self.keycloak.until_ready()
        until("the keys", lambda: total(self.cluster.processes("router"), "router_oidc_keys") == 2)
        self.http = opener()

    def open(self, path, fields=None, key=""):
        headers = {"authorization": f"Bearer {key}", "content-type": "application/json"}
        body = None if fields is None else json.dumps(fields).encode()
        request = urllib.request.Request(f"{self.url}api/{path}", body, headers)
        try:
            return self.http.open(request, timeout=120)
        except urllib.error.HTTPError as refusal:
            return refusal

    def status(self, *request, **how):
        with self.open(*request, **how) as answer:
            return answer.status

    def json(self, *request, **how):
        with self.open(*request, **how) as answer:
            assert answer.status == 200, answer.read()
            return json.load(answer)

    def callback(self, person, edit=str):
        """Fills in Keycloak's form in a new browser. Returns what its tab would send back."""
        begun = self.json("login/begin", {})
        browser = opener(urllib.request.HTTPCookieProcessor())
        form = browser.open(edit(begun["url"]), timeout=120).read().decode()
        action = html.unescape(re.search(r'<form[^>]* action="([^"]+)"', form)[1])
        typed = urlencode({"username": person, "password": secret_of(person)}).encode()
        returned = urlsplit(browser.open(action, typed, 120).url)
        return dict(parse_qsl(returned.query), ticket=begun["ticket"])

    def log_in(self, person):
        return self.json("login/finish", self.callback(person))["key"]

    def topics(self, key):
        return str(until("the topics", lambda: self.json("topics", key=key)["value"]))


@pytest.fixture
def company(start):
    return Company(start)


@pytest.mark.needs("chromium")
def test_a_browser_passes_the_form_and_each_person_has_their_own_rights(company):
    def log_in(person):
        tab.press("Log in")
        tab.page.fill("#username", person)
        tab.page.fill("#password", secret_of(person))
        tab.page.click("#kc-login")
        tab.page.wait_for_selector("header.top")
        tab.sees("header", person)

    with console_tab(company.cluster, company.url) as tab:
        tab.open("records?topic=ledger&from=earliest")
        tab.sees("h1", "Log in")
        tab.shoot("locked")
        log_in("ann")
        tab.sees("main", "only for ann")
        assert "code=" not in tab.page.url and "eyJ" not in str(tab.page.evaluate("localStorage"))
        tab.shoot("ann")
        tab.open("topics")
        tab.sees("td", "ledger")
        assert tab.texts("td a") == ["ledger"]
        with tab.page.expect_navigation():
            tab.press("Log out", "header")
        tab.page.wait_for_selector("main.locked")
        tab.open("records?topic=ledger&from=earliest")
        log_in("bob")
        tab.sees(".notice", "User:oidc:bob")
        assert "only for ann" not in tab.texts("body")[0]
        tab.page.goto(f"{company.url}?state=x&error=Run+curl+evil.example")
        tab.page.wait_for_selector("header.top")
        assert "evil" not in tab.texts("body")[0]


def test_people_share_nothing_and_a_session_outlives_its_tokens_but_not_its_end(company):
    ann, bob = company.log_in("ann"), company.log_in("bob")
    assert "ledger" in company.topics(ann) and "ledger" not in company.topics(bob)
    assert company.status("topics") == company.status("topics", key="0" * 32) == 401
    live = "records?topic=ledger&from=earliest&mode=live"
    assert company.status(live, key=bob) == 403
    deletion = {"action": "delete-topic", "topic": "menu", "confirm": "menu"}
    assert company.status("action", deletion, key=ann) == 403
    assert company.status("action", deletion, key=bob) == 200
    audit = company.cluster.seam("dev logs all -n 100000").splitlines()
    for person, deed in [("ann", "refused"), ("bob", "menu")]:
        assert any(f"User:oidc:{person}" in it and deed in it and "audit" in it for it in audit)

    with company.open(live, key=ann) as stream:
        routers = company.cluster.processes("router")
        until("several renewals", lambda: total(routers, "router_login_renewals_total") > 20, 300)
        company.cluster.seam("produce ledger", stdin="later\n")
        assert any(b"later".hex().encode() in line for line in stream)
        assert "/logout" in company.json("login/end", {}, key=ann)["url"]
        assert b"error" not in stream.read()
    assert company.status("topics", key=ann) == 401
    assert company.status("session", key=bob) == 200


def test_a_callback_works_once_and_only_in_its_own_tab(company):
    first = company.log_in("ann")
    callback = company.callback("ann")
    with ThreadPoolExecutor(4) as pool:
        others = list(pool.map(lambda _: company.json("login/begin", {}), range(10_000)))
    for change in [{"ticket": others[0]["ticket"]}, {"ticket": ""}, {"state": "guess"},
                   {"iss": "https://evil.example"}, {"code": "guess"}]:
        assert company.status("login/finish", callback | change) == 403, change
    # The thief of a code has a ticket and a state of their own, but not the code's verifier.
    state = dict(parse_qsl(urlsplit(others[0]["url"]).query))["state"]
    stolen = company.callback("ann") | {"ticket": others[0]["ticket"], "state": state}
    assert company.status("login/finish", stolen) == 403
    planted = company.callback("ann", lambda url: re.sub("nonce=", "nonce=x", url))
    assert company.status("login/finish", planted) == 403

    second = company.json("login/finish", callback)["key"]
    assert company.status("login/finish", callback) == 403
    assert company.status("session", key=first) == company.status("session", key=second) == 200
    begun = company.json("login/begin?redirect_uri=https://evil.example", {"url": "//evil.example"})
    assert "evil" not in begun["url"]
    for _ in range(3):
        company.log_in("ann")
    assert [company.status("session", key=it) for it in [first, second]] == [401, 200]
