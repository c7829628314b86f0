"""Runs a company's CA and its Keycloak, with three services and two people."""

import json
import os
import shutil
import ssl
import tomllib
import urllib.parse
import urllib.request
from pathlib import Path

from ..needs import installed
from ..processes import Background, free_port, run

AUDIENCE = "seamlog"
SERVICES = ["java", "librdkafka", "franz-go", "sdk"]
PEOPLE = ["ann", "bob"]
NEW_KEY = "-days 2 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc".split()


def company_ca():
    """Returns the file of the company's CA, and creates it at the first call."""
    ca = Path("company.crt").resolve()
    if not ca.exists():
        run("openssl", "req", "-x509", *NEW_KEY, "-subj", "/CN=company", "-keyout", "company.key",
            "-out", ca)
    return ca


def certify(name, subject, *flags):
    """Writes NAME.crt and NAME.key, for a client or for a server on loopback."""
    run("openssl", "req", "-x509", *NEW_KEY, "-CA", company_ca(), "-CAkey", "company.key", "-utf8",
        "-subj", subject, "-keyout", f"{name}.key", "-out", f"{name}.crt", *flags,
        "-addext", "basicConstraints=critical,CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1")
    return Path(f"{name}.crt").resolve(), Path(f"{name}.key").resolve()


def opener(*handlers):
    """Returns an HTTP client that trusts only the company's CA."""
    context = ssl.create_default_context(cafile=company_ca())
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                       urllib.request.HTTPSHandler(context=context), *handlers)


def secret_of(name):
    return f"secret-of-{name}"


def realm(token_life_s, console_url):
    audience = {"name": "audience", "protocol": "openid-connect",
                "protocolMapper": "oidc-audience-mapper",
                "config": {"included.custom.audience": AUDIENCE, "access.token.claim": "true"}}
    clients = [{"clientId": it, "secret": secret_of(it), "serviceAccountsEnabled": True,
                "standardFlowEnabled": False, "protocolMappers": [audience]} for it in SERVICES]
    clients.append({"clientId": "stranger", "secret": secret_of("stranger"),
                    "serviceAccountsEnabled": True})
    clients.append({"clientId": "console", "secret": secret_of("console"),
                    "redirectUris": [console_url], "directAccessGrantsEnabled": True,
                    "attributes": {"pkce.code.challenge.method": "S256",
                                   "post.logout.redirect.uris": "+"},
                    "protocolMappers": [audience]})
    users = [{"username": it, "enabled": True, "firstName": it, "lastName": "Tester",
              "email": f"{it}@shop.example",
              "credentials": [{"type": "password", "value": secret_of(it)}]} for it in PEOPLE]
    # A code lasts a minute by default, and a flood of logins takes longer on a busy machine.
    return {"realm": "shop", "enabled": True, "accessTokenLifespan": token_life_s,
            "accessCodeLifespan": 1800, "revokeRefreshToken": True, "clients": clients,
            "users": users}


class Keycloak(Background):
    """Serves the realm `shop` over https. `until_ready` waits for it."""

    def __init__(self, token_life_s):
        port = free_port()
        self.issuer = f"https://127.0.0.1:{port}/realms/shop"
        self.token_url = f"{self.issuer}/protocol/openid-connect/token"
        self.console_url = f"https://127.0.0.1:{free_port()}/"
        # Keycloak imports realms from, and writes to, its own folder.
        self.home = Path("keycloak").resolve()
        shutil.copytree(installed("keycloak"), self.home)
        (self.home / "data/import").mkdir(parents=True)
        text = json.dumps(realm(token_life_s, self.console_url))
        (self.home / "data/import/shop-realm.json").write_text(text)
        cert, key = certify("keycloak", "/CN=keycloak")
        flags = (f"start --optimized --import-realm --cache local --hostname-strict false "
                 f"--http-host 127.0.0.1 --https-port {port} --https-certificate-file {cert} "
                 f"--https-certificate-key-file {key}")
        java = {"JAVA_OPTS_APPEND": "-XX:TieredStopAtLevel=1", "JAVA_OPTS_KC_HEAP": "-Xmx512m"}
        super().__init__("keycloak", self.home / "bin/kc.sh", *flags.split(), env=os.environ | java)

    def __exit__(self, *error):
        super().__exit__(*error)
        shutil.rmtree(self.home, ignore_errors=True)

    def until_ready(self):
        self.until("its port", lambda: "Listening on" in self.out.read_text())
        # The first request loads many classes, which takes longer than a short token lasts.
        self.tokens("stranger")

    def tokens(self, client, **form):
        form = {"grant_type": "client_credentials", "client_id": client,
                "client_secret": secret_of(client)} | form
        with opener().open(self.token_url, urllib.parse.urlencode(form).encode(), 300) as answer:
            return json.load(answer)

    def router_settings(self):
        """Returns settings with which services are User:oidc:CLIENT, and people User:oidc:NAME."""
        return ["router.kafka.auth=sasl", 'router.logins=["certificate","password","token"]',
                f"router.oidc.issuer={self.issuer}", f"router.oidc.audience={AUDIENCE}",
                f"router.oidc.ca_file={company_ca()}",
                'router.oidc.name_claims=["client_id","preferred_username"]']


def client_file(name, **tables):
    """Writes NAME.toml with the routers and the CA of the running cluster, and these tables."""
    local = tomllib.loads(Path(".seam/client.toml").read_text())
    routers = ", ".join(f'{{ name = "{it["name"]}", addr = "{it["addr"]}" }}'
                        for it in local["routers"])
    tables["tls"] = {"ca": ".seam/pki/ca.crt"} | tables.get("tls", {})
    lines = [f"routers = [{routers}]"]
    lines += [f"{table}.{key} = {json.dumps(str(value))}"
              for table, keys in tables.items() for key, value in keys.items()]
    Path(f"{name}.toml").write_text("\n".join(lines) + "\n")
    return f"{name}.toml"
