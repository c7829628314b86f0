"""Logs real clients in with Keycloak's tokens."""

import json
import os
import signal
import sys
import time
from pathlib import Path

import pytest

from ..support.cluster import Cluster
from ..support.counters import total
from ..support.kafka.clients import CLIENTS, java, numbers
from ..support.kafka.logins import CA
from ..support.login.company import SERVICES, Keycloak, client_file, company_ca, secret_of
from ..support.needs import installed
from ..support.paths import PROGRAMS
from ..support.processes import Background, attempt, run, until

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl", "keycloak")]
TOKEN_LIFE_S, LOAD_S = 10, 120


def company(start, token_life_s, *settings):
    """Starts a cluster before its provider, and waits until its routers have the keys."""
    keycloak = start(Keycloak(token_life_s))
    settings = [*keycloak.router_settings(), *settings]
    cluster = start(Cluster("--metad 1 --segd 3", settings=settings))
    keycloak.until_ready()
    until("the keys", lambda: total(cluster.processes("router"), "router_oidc_keys") == 2)
    for name in SERVICES:
        cluster.seam(f"acl add --principal User:oidc:{name} --producer --consumer --topic {name}-* "
                     f"--group {name} --transactional-id {name}")
    return keycloak, cluster


def sdk_file(keycloak, client="sdk", **changes):
    return client_file(client, login={"issuer": keycloak.issuer, "ca_file": company_ca(),
                                      "client_id": client, "client_secret": secret_of(client),
                                      **changes})


def common(keycloak, cluster):
    return {"bootstrap.servers": cluster.bootstrap, "security.protocol": "SASL_SSL",
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": keycloak.token_url}


def by_java(keycloak, cluster):
    settings = common(keycloak, cluster) | {
        "ssl.truststore.type": "PEM", "ssl.truststore.location": CA,
        "sasl.login.callback.handler.class":
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
        "sasl.oauthbearer.client.credentials.client.id": "java",
        "sasl.oauthbearer.client.credentials.client.secret": secret_of("java"),
        "sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule "
                            f'required ssl.truststore.type="PEM" '
                            f'ssl.truststore.location="{company_ca()}";',
        # Java's defaults suit only tokens that last for minutes.
        "sasl.login.refresh.min.period.seconds": 0, "sasl.login.refresh.buffer.seconds": 0,
        "sasl.login.refresh.window.factor": 0.5}
    Path("java.properties").write_text("".join(f"{key}={it}\n" for key, it in settings.items()))
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keycloak.token_url}"
    return Background("java", *java(allowed, CLIENTS / "Renew.java", "java.properties"))


def by_librdkafka(keycloak, cluster):
    settings = common(keycloak, cluster) | {
        "ssl.ca.location": CA, "https.ca.location": str(company_ca()),
        "sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.client.id": "librdkafka",
        "sasl.oauthbearer.client.secret": secret_of("librdkafka")}
    return Background("librdkafka", sys.executable, CLIENTS / "renew.py", json.dumps(settings))


def by_franz_go(keycloak, cluster):
    program = Path("renew").resolve()
    run("go", "build", "-o", program, CLIENTS / "renew.go", timeout_s=900,
        cwd=installed("franz-go") / "src")
    Path("both.crt").write_text(Path(CA).read_text() + company_ca().read_text())
    return Background("franz-go", program, cluster.bootstrap, keycloak.token_url,
                      secret_of("franz-go"), env=os.environ | {"SSL_CERT_FILE": "both.crt"})


def written_to(cluster, topic):
    return cluster.seam(f"consume {topic}")


@pytest.mark.needs("kafka", "go", "franz-go")
def test_clients_renew_short_tokens_without_an_error_a_duplicate_or_a_rebalance(start):
    # With so little skew, a client that does not renew loses its connection many times.
    keycloak, cluster = company(start, TOKEN_LIFE_S, "router.oidc.clock_skew_ms=10000")
    for name in SERVICES:
        for kind in ["busy", "atomic", "idle"]:
            cluster.seam(f"topic create {name}-{kind} --ranges 1")
    clients = {"franz-go": start(by_franz_go(keycloak, cluster)),
               "java": start(by_java(keycloak, cluster))}
    clients["java"].until_ready()
    clients["librdkafka"] = start(by_librdkafka(keycloak, cluster))
    seam = [PROGRAMS / "seam", "--wait", "2m", "--config", sdk_file(keycloak)]
    writer = start(Background("writer", *seam, "produce", "sdk-busy"))
    reader = start(Background("reader", *seam, "consume", "sdk-busy", "--group", "sdk", "--follow"))
    for client in clients.values():
        client.until_ready()
    for number in range(LOAD_S * 10):
        writer.process.stdin.write(f"{number}\n")
        time.sleep(0.1)

    routers = cluster.processes("router")
    for name, client in clients.items():
        written, read, assignments = map(int, client.finish()[-1].split())
        assert read == written > 0 and assignments == 1, name
        for kind, count in [("busy", written), ("atomic", written), ("idle", 2)]:
            assert written_to(cluster, f"{name}-{kind}") == numbers(count), (name, kind)
    writer.finish()
    reader.until("all records", lambda: len(reader.lines()) >= LOAD_S * 10)
    assert reader.out.read_text() == numbers(LOAD_S * 10)
    assert "renew" not in writer.log.read_text() + reader.log.read_text()
    assert total(routers, "router_login_renewals_total") > len(SERVICES) * LOAD_S / TOKEN_LIFE_S
    assert total(routers, "router_logins_refused_total") == 0
    log = cluster.seam("dev logs all -n 100000")
    assert "has not shown a new token" not in log and "eyJ" not in log
    assert all(f"User:oidc:{name}" in log for name in SERVICES)


def test_only_an_access_token_for_this_cluster_logs_in(start):
    def refusal(file):
        done = attempt(PROGRAMS / "seam", "--wait", "1m", "--config", file, "access", "whoami")
        assert done.returncode != 0 and "eyJ" not in done.stderr and "secret-of" not in done.stderr
        return done.stderr

    def showing(token):
        Path("token").write_text(f"{token}\n")
        return client_file("shown", login={"token_file": "token"})

    keycloak, cluster = company(start, 3600)
    tokens = keycloak.tokens("console", grant_type="password", scope="openid", username="ann",
                             password=secret_of("ann"))
    whoami = "--wait 1m access whoami --config"
    assert cluster.seam(whoami, showing(tokens["access_token"])) == "User:oidc:ann\n"
    assert "ID token" in refusal(showing(tokens["id_token"]))
    assert "algorithm" in refusal(showing(tokens["refresh_token"]))
    assert "oidc.audience" in refusal(sdk_file(keycloak, "stranger"))
    assert "client_secret" in refusal(sdk_file(keycloak, client_secret="guess"))
    untrusting = client_file("untrusting", login={
        "issuer": keycloak.issuer, "client_id": "sdk", "client_secret": secret_of("sdk")})
    said = attempt(PROGRAMS / "seam", "--wait", "20s", "--config", untrusting, "access", "whoami")
    assert "name that CA in ca_file" in said.stderr


def test_a_provider_that_is_down_ends_no_session_and_health_names_it(start):
    def findings():
        shown = attempt(PROGRAMS / "seam", "status", "--json").stdout
        return {it["code"]: it["summary"] for it in json.loads(shown)["findings"]}

    keycloak, cluster = company(start, 3600)
    cluster.seam("topic create sdk-events --ranges 1")
    seam = [PROGRAMS / "seam", "--wait", "2m", "--config", sdk_file(keycloak)]
    writer = start(Background("writer", *seam, "produce", "sdk-events"))
    writer.process.stdin.write("0\n")
    until("the first record", lambda: written_to(cluster, "sdk-events"))
    Path("token").write_text(keycloak.tokens("sdk")["access_token"])
    os.killpg(keycloak.process.pid, signal.SIGSTOP)
    # A new router has no keys. The writer must find the other, which has them.
    cluster.seam("dev restart router-1")
    until("the finding", lambda: "tokens-refused" in findings())
    assert keycloak.issuer in findings()["tokens-refused"]
    assert attempt(PROGRAMS / "seam", "status", "--check").returncode == 11
    writer.process.stdin.write("1\n")
    writer.finish()
    later = client_file("later", login={"token_file": "token"})
    cluster.seam("--wait 1m produce sdk-events --config", later, stdin="2\n")
    assert written_to(cluster, "sdk-events") == numbers(3)
    os.killpg(keycloak.process.pid, signal.SIGCONT)
    until("the end of the finding", lambda: "tokens-refused" not in findings())
