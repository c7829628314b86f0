"""Tests what the chart renders and refuses. Helm talks to a stand-in for the API server."""

import base64
import http.server
import json
import pathlib
import subprocess
import threading
import tomllib

import pytest
import yaml

from ..support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.needs("helm", "openssl"),
              pytest.mark.reads("deploy/chart", "deploy/watch")]

CHART = ROOT / "deploy/chart"
ONLINE = ["--dry-run=server", "--disable-openapi-validation", "--take-ownership",
          "--kubeconfig=/dev/null"]
TIERS = ["metad", "segd", "router"]
KINDS = {
    "v1": ["Secret", "ConfigMap", "Service", "ServiceAccount", "Node"],
    "apps/v1": ["StatefulSet", "Deployment"],
    "batch/v1": ["Job", "CronJob"],
    "policy/v1": ["PodDisruptionBudget"],
}
ISSUER = "tls.issuerRef.name=mine"
ETCD = "etcd.endpoints={http://etcd:2379}"
BUCKET, RESTORE = "bucket.url=s3://logs/prod", "bucket.restore.enabled=true"
JOURNAL = "segd.journal.enabled=true"
ZONE = "topology.kubernetes.io/zone"
# The objects that Helm's `lookup` finds, by keys such as "secret/client".
live = {}


def answer(path):
    if path == "/version":
        return {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}
    if path == "/api":
        return {"versions": ["v1"]}
    if path == "/apis":
        return {"groups": [
            {"name": group[:-3], "versions": [{"groupVersion": group, "version": "v1"}]}
            for group in KINDS if group != "v1"]}
    group = path.split("/", 2)[-1]
    if group in KINDS:
        return {"groupVersion": group, "resources": [
            {"name": kind.lower() + "s", "kind": kind, "namespaced": kind != "Node"}
            for kind in KINDS[group]]}
    plural, _, name = path.split("/v1/")[-1].removeprefix("namespaces/log/").partition("/")
    prefix = plural[:-1] + "/"
    if name:
        return live.get(prefix + name)
    items = [item for key, item in live.items() if key.startswith(prefix)]
    return {"apiVersion": "v1", "kind": "List", "items": items}


class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = answer(self.path.split("?")[0])
        self.send_response(200 if body else 404)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body or {}).encode())

    def log_message(self, *_):
        pass


@pytest.fixture(autouse=True)
def api_server(folder, monkeypatch):
    live.clear()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Api) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        monkeypatch.setenv("HELM_KUBEAPISERVER", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("KUBECACHEDIR", str(folder))
        yield
        server.shutdown()


def helm(*values, online=True, kube="1.34.0"):
    command = ["helm", "template", "log", CHART, "-n", "log", "--kube-version", kube]
    if online:
        command += ONLINE
    command += [f"--set={value}" for value in values]
    return subprocess.run(command, capture_output=True, text=True)


def render(*values, **how):
    result = helm(*values, **how)
    assert result.returncode == 0, result.stderr
    items = filter(None, yaml.safe_load_all(result.stdout))
    return {f"{item['kind'].lower()}/{item['metadata']['name']}": item for item in items}


def apply(*values):
    live.update({key: item for key, item in render(*values).items() if item["kind"] != "Job"})


def refused(text, *values, **how):
    result = helm(*values, **how)
    assert result.returncode != 0 and text in result.stderr, (values, result.stderr)
    return result.stderr


def add(kind, name, labels=None, **fields):
    metadata = {"name": name, "labels": labels or {}}
    live[f"{kind.lower()}/{name}"] = dict(apiVersion="v1", kind=kind, metadata=metadata, **fields)


def pod(objects, tier):
    return objects[f"statefulset/{tier}"]["spec"]["template"]


def command(objects, tier):
    return pod(objects, tier)["spec"]["containers"][0]["command"]


def restarted(before, after):
    return [tier for tier in TIERS if pod(before, tier) != pod(after, tier)]


def settings(objects, name):
    return tomllib.loads(objects["configmap/seamlog"]["data"][name + ".toml"])


def trusts(client, node, name="segd-2"):
    """Tells whether the client of one rendering accepts segd-2 of another under this name."""
    for secret, key in [(client["secret/client"], "ca.crt"),
                        (node["secret/segd-tls"], "segd-2.crt")]:
        pathlib.Path(key).write_bytes(base64.b64decode(secret["data"][key]))
    verify = ["openssl", "verify", "-CAfile", "ca.crt", "-verify_hostname", name, "segd-2.crt"]
    return subprocess.run(verify).returncode == 0


def test_an_upgrade_keeps_the_ca():
    refused("would replace the CA", online=False)
    for value in [ISSUER, "tls.existingSecret=mine"]:
        assert render(value, online=False) == render(value, online=False)
    apply()
    again = render()
    assert again["secret/ca-1"] == live["secret/ca-1"]
    assert again["secret/segd-tls"] != live["secret/segd-tls"]
    assert trusts(live, again) and trusts(live, again, "segd") and not trusts(live, again, "segd-1")
    del live["secret/ca-1"]
    refused("restore it")


def test_ca_is_replaced_in_steps():
    apply()
    first = dict(live)
    refused("three upgrades", "tls.authorities={ca-2,ca-1}")
    for step in ["ca-1,ca-2", "ca-2,ca-1", "ca-2"]:
        if step != "ca-2":
            refused("three upgrades", "tls.authorities={ca-2}")
        before = dict(live)
        apply(f"tls.authorities={{{step}}}")
        assert trusts(before, live) and trusts(live, before) and not restarted(before, live)
    assert not trusts(live, first)


def test_a_change_restarts_only_its_tier():
    more = "metad.replicas=5,segd.replicas=5,router.replicas=4"
    assert not restarted(render(), render(more))
    for value in [ISSUER, "tls.existingSecret=mine"]:
        assert not restarted(render(value, online=False), render(value, more, online=False))
    changed = render("segd.settings.limits.memory_bytes=2147483648")
    assert restarted(render(), changed) == ["segd"]
    assert "--set=limits.memory_bytes=2147483648" in command(changed, "segd")
    patched = render("router.podTemplate.spec.nodeSelector.pool=edge")
    assert restarted(render(), patched) == ["router"]
    assert restarted(render(ETCD), render(ETCD, more)) == ["segd", "router"]


def test_routers_sleep_before_a_stop_where_kubernetes_can():
    """Kubernetes 1.29 would drop the sleep, and then refuse the empty hook."""
    for kube, hooks in [("1.29.9", 0), ("1.30.0-eks", 1)]:
        assert str(render(ISSUER, online=False, kube=kube)).count("preStop") == hooks


def test_hooks_run_only_when_needed():
    def hooks(*values, event="pre-upgrade"):
        jobs = [item["metadata"] for item in render(*values).values() if item["kind"] == "Job"]
        return [job["name"] for job in jobs if event in job["annotations"]["helm.sh/hook"]]

    apply()
    assert hooks("router.replicas=5") == []
    assert hooks(event="pre-rollback") == ["scale"]
    assert hooks("segd.replicas=2") == hooks("metad.replicas=5") == ["scale"]
    assert hooks("image.tag=next") == hooks("router.settings.quic.gso=false") == ["check"]
    live["statefulset/segd"]["spec"]["replicas"] = 2
    assert hooks("segd.replicas=2") == hooks() == ["scale"]
    apply()
    add("Job", "scale")
    assert hooks() == ["scale"]
    assert "job/scale" not in render(ISSUER, online=False)


def test_each_client_gets_only_its_own_key():
    before, after = render(), render("applications={billing}")
    assert not restarted(before, after)
    for secret, holder in [("admin", "admin"), ("monitor", "monitor"), ("client", "client-1"),
                           ("client-billing", "billing")]:
        files = after[f"secret/{secret}"]["data"]
        assert set(files) == {"client.toml", "ca.crt", f"{holder}.crt", f"{holder}.key"}
        client = tomllib.loads(base64.b64decode(files["client.toml"]).decode())
        assert set(client["tls"].values()) < set(files)
        assert ("metad" in client) == (holder in ["admin", "monitor"])
    opened = render("kafka.auth=none")
    # A member of 0.2.0 reads the shared file during the upgrade, and refuses today's first rules.
    assert settings(opened, "metad")["access"] == {"admins": ["admin"]}
    members = str(opened["statefulset/metad"])
    assert "allow User:CN=admin all transactional-id:*" in members and "ANONYMOUS" not in members
    refused("uses the name", "applications={metad-4}")
    refused("must list admin", "metad.settings.access.admins={ops}")


def test_zones_come_from_node_labels():
    add("Node", "bare")
    refused("no Kubernetes node with the label", f"zoneLabel={ZONE}")
    add("Node", "a.example", {ZONE: "1"})
    apply(f"zoneLabel={ZONE}")
    for tier in ["segd", "router"]:
        assert settings(live, f"{tier}-on-a.example")["zone"] == "1"
        assert f"--config=/etc/seamlog/{tier}-on-$(HOST).toml" in command(live, tier)
    assert "--set=host=$(HOST)" in command(live, "segd")
    refused("belongs to the chart", f"zoneLabel={ZONE}", "segd.settings.host=one")
    add("Node", "b", {ZONE: "2"})
    grown = render(f"zoneLabel={ZONE}")
    assert settings(grown, "segd-on-b")["zone"] == "2" and not restarted(live, grown)
    newer = render(ISSUER, f"zoneLabel={ZONE}", online=False, kube="1.35.0")
    plain = render(ISSUER, online=False)
    for tier in ["segd", "router"]:
        assert "--set=zone=$(ZONE)" in command(newer, tier)
        assert "--set=zone=$(HOST)" in command(plain, tier)


def test_etcd_gets_its_secrets_and_cannot_move():
    values = ["etcd.endpoints={https://etcd:2379}", "metad.replicas=2",
              "etcd.caSecret=e,etcd.certSecret=e,etcd.user=u,etcd.passwordSecret=e"]
    refused("has no Secret e", *values)
    add("Secret", "e", data=dict.fromkeys(["ca.crt", "tls.crt", "tls.key", "password"], ""))
    apply(*values)
    etcd = settings(live, "metad")["etcd"]
    sources = pod(live, "metad")["spec"]["volumes"][0]["projected"]["sources"]
    mounted = {"/etc/seamlog/" + item["path"]
               for source in sources for item in source.get("secret", {}).get("items", [])}
    assert mounted == {etcd[key] for key in ["ca", "cert", "key", "password_file"]}
    refused("cannot move")
    refused("cannot move", *values, "etcd.prefix=/other")


def test_kafka_gets_a_service_for_each_router():
    plain, served = render(), render("kafka.auth=mtls")
    assert restarted(plain, served) == ["router"]
    assert set(served) - set(plain) == {"service/kafka", *(f"service/router-{n}" for n in "123")}
    outside = render(ISSUER, "kafka.auth=mtls,kafka.domain=log.example", online=False)
    assert "--set=kafka.advertise=$(POD).log.example:9092" in command(outside, "router")
    assert "router-2.log.example" in outside["certificate/router-2"]["spec"]["dnsNames"]
    refused("Set kafka.domain", "kafka.auth=mtls,kafka.service.type=LoadBalancer")
    refused("Set kafka.auth", "kafka.domain=log.example")


def test_kafka_serves_inside_and_outside_with_logins_of_their_own():
    oidc = "oidc.issuer=https://id.example,oidc.audience=seamlog"
    outside = "kafka.outside.logins={token,password},kafka.outside.domain=log.example"
    inside = render(ISSUER, "kafka.auth=none", online=False)
    both = render(ISSUER, "kafka.auth=none", oidc, outside, online=False)
    assert restarted(inside, both) == ["router"]
    assert set(both) - set(inside) == {f"service/router-{n}-outside" for n in "123"}
    assert both["service/router-2-outside"]["spec"]["type"] == "LoadBalancer"
    assert "router-2.log.example" in both["certificate/router-2"]["spec"]["dnsNames"]
    assert {"--set=kafka.advertise=$(POD).log.svc.cluster.local:9092",
            "--set=kafka.listeners.outside.advertise=$(POD).log.example:9094",
            '--set=kafka.listeners.outside.logins=["token","password"]',
            "--set=oidc.issuer=https://id.example"} < set(command(both, "router"))
    own = render(ISSUER, "kafka.auth=sasl", oidc, outside,
                 "kafka.outside.certSecret=public,oidc.caSecret=company", online=False)
    sources = pod(own, "router")["spec"]["volumes"][0]["projected"]["sources"]
    mounted = {it["path"] for source in sources for it in source.get("secret", {}).get("items", [])}
    named = {it.split("/")[-1] for it in command(own, "router")
             if "outside.tls" in it or "ca_file" in it}
    assert len(named) == 3 and named < mounted
    # `--reuse-values` leaves an installation of 0.3.0 without these values.
    older = render(ISSUER, "kafka.auth=none", "kafka.outside=null,oidc=null,console.login=null",
                   online=False)
    assert not restarted(inside, older)
    refused("Set oidc.issuer", "kafka.auth=sasl", outside)
    refused("Set kafka.auth and", oidc, outside)
    refused("oidc.audience", "oidc.issuer=https://id.example")
    refused("belongs to the chart", "kafka.auth=sasl,router.settings.kafka.listeners.a.auth=none")


def test_people_log_in_at_the_console():
    values = [ISSUER, "oidc.issuer=https://id.example,oidc.audience=seamlog,console.enabled=true",
              "console.login.clientId=console,console.login.url=https://seam.example"]
    objects = render(*values, "console.login.clientSecret=a,console.certSecret=b", online=False)
    flags = containers(objects)["console/console"]["command"]
    assert "--oidc=/etc/seamlog/login.toml" in flags and "--read-only" not in flags
    assert "--tls-cert=/etc/seamlog/outside.crt" in flags
    assert settings(objects, "login") == {
        "issuer": "https://id.example", "audience": "seamlog", "client_id": "console",
        "url": "https://seam.example", "client_secret_file": "client-secret"}
    refused("Remove console.tokenSecret", *values, "console.tokenSecret=key")
    refused("a login needs all", values[2])


def containers(objects):
    """Returns the containers of all pods, by keys such as "segd/segd"."""
    specs = {item["metadata"]["name"]: item["spec"]["template"]["spec"] for item in objects.values()
             if "template" in item.get("spec", {})}
    return {f"{name}/{it['name']}": it for name, spec in specs.items()
            for it in spec["containers"] + spec.get("initContainers", [])}


def test_only_users_of_the_bucket_get_its_keys():
    values = [BUCKET, "bucket.secret=keys,bucket.caSecret=keys,bucket.env.AWS_REGION=north",
              "console.enabled=true"]
    refused("has no Secret keys", *values)
    add("Secret", "keys", data={"ca.crt": "", "accessKey": ""})
    refused("whose keys are variables", *values)
    add("Secret", "keys", data={"ca.crt": "", "AWS_SECRET_ACCESS_KEY": "aHVudGVyMg=="})
    apply()
    assert "serviceaccount/bucket" not in live
    used = render(*values, "image.tag=next")
    restoring = render(*values, RESTORE, "bucket.restore.before=2026-11-29T12:00:00Z")
    for objects, users in [(used, {"segd/segd"}), (restoring, {"segd/segd", "metad/restore"})]:
        for text in ["'secretRef': {'name': 'keys'}", "AWS_REGION", "SSL_CERT_FILE"]:
            assert {key for key, it in containers(objects).items() if text in str(it)} == users
        for text in ["'serviceAccountName': 'bucket'", "'path': 'bucket-ca.crt'"]:
            tiers = {tier for tier in TIERS if text in str(pod(objects, tier))}
            assert tiers == {user.split("/")[0] for user in users}
        assert "aHVudGVyMg" not in str(objects) and "hunter2" not in str(objects)
    for name in ["segd/segd", "check/segd"]:
        assert "--set=bucket.url=s3://logs/prod" in containers(used)[name]["command"]
    assert containers(restoring)["metad/restore"]["command"] == command(restoring, "metad") + [
        "--restore-if-blank", "--", "--bucket=s3://logs/prod", "--before=2026-11-29T12:00:00Z"]
    assert restarted(render(), render(*values)) == ["segd"]
    assert restarted(render(*values), restoring) == ["metad"]
    with_role = render(BUCKET, "bucket.serviceAccount.annotations.role=writer")
    assert with_role["serviceaccount/bucket"]["metadata"]["annotations"] == {"role": "writer"}
    assert restarted(render(BUCKET), with_role) == ["segd"]


def test_a_wrong_bucket_is_refused_without_its_secret():
    render(BUCKET, ETCD, "bucket.env.AWS_WEB_IDENTITY_TOKEN_FILE=/token")
    for text, *values in [
        ("Set bucket.url", "bucket.secret=keys"),
        ("Set bucket.url", RESTORE),
        ("Write bucket.url", "bucket.url=s3://id:hunter2@logs"),
        ("Write bucket.url", "bucket.url=file:///shared"),
        ("bucket.secret", BUCKET, "bucket.env.AWS_SECRET_ACCESS_KEY=hunter2"),
        ("bucket.secret", BUCKET, "bucket.env.AWS_ENDPOINT_URL=https://id:hunter2@store"),
        ("bucket.secret", BUCKET, "env.AZURE_STORAGE_ACCOUNT_KEY=hunter2"),
        ("belongs to the chart", "segd.settings.bucket.url=s3://logs"),
        ("Set bucket.restore.enabled", BUCKET, "bucket.restore.before=2026-11-29T12:00:00Z"),
        ("before", BUCKET, RESTORE, "bucket.restore.before=yesterday"),
        ("with etcd", BUCKET, RESTORE, ETCD),
        ("would replace the step", BUCKET, RESTORE, "podTemplate.spec.initContainers[0].name=a"),
    ]:
        assert "hunter2" not in refused(text, *values)


def claims(objects, tier):
    templates = objects[f"statefulset/{tier}"]["spec"]["volumeClaimTemplates"]
    return {it["metadata"]["name"]: it["spec"] for it in templates}


def test_only_a_node_that_asks_gets_a_journal_volume():
    plain, own = render(), render(JOURNAL, "segd.journal.class=fast")
    assert "journal" not in str(plain["statefulset/segd"])
    # `--reuse-values` leaves an installation of 0.3.0 without these values.
    assert render("segd.journal=null")["statefulset/segd"] == plain["statefulset/segd"]
    assert restarted(plain, own) == ["segd"] and claims(own, "metad") == claims(plain, "metad")
    assert claims(own, "segd") == claims(plain, "segd") | {"journal": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Gi"}},
        "storageClassName": "fast"}}
    mount = {"name": "journal", "mountPath": settings(own, "segd")["data_dir"] + "/journal"}
    assert mount in containers(own)["segd/segd"]["volumeMounts"]
    assert "--set=journal_volume=true" in command(own, "segd")
    refused("segd.journal.size to 2Gi", JOURNAL, "segd.journal.size=1Gi")
    refused("size", JOURNAL, "segd.journal.size=lots")
    refused("belongs to the chart", "segd.settings.journal_volume=true")


def test_a_journal_volume_comes_and_goes_only_with_its_statefulset():
    apply()
    render("segd.journal.size=16Gi")
    refused("journal.enabled must stay false", JOURNAL)
    del live["statefulset/segd"]
    apply(JOURNAL)
    render(JOURNAL)
    refused("journal.enabled must stay true")
    refused("journal.size must stay", JOURNAL, "segd.journal.size=16Gi")
    refused("journal.class must stay", JOURNAL, "segd.journal.class=fast")


def test_wrong_values_are_refused():
    refused("has no Secret mine", "tls.existingSecret=mine")
    render("image.repository=r:5000/s,segd.storage.size=2048Mi,env.SEAM_LOG_FORMAT=json")
    retired = "segd.settings.limits.input_queue=9,metad.settings.grpc.stream_window_bytes=1MiB"
    render(retired)
    apply()
    for text, *values in [
        ("replica", "segd.replica=5"),
        ("replicas", "router.replicas=0"),
        ("memory", "segd.resources.limits.memory=2GB"),
        ("image.tag", "image.repository=r/s:1"),
        ("2Gi or more", "segd.storage.size=1Gi"),
        ("2Gi or more", "segd.storage.size=900M"),
        ("text or json", "env.SEAM_LOG_FORMAT=jsno"),
        ("must be odd", "metad.replicas=4"),
        ("is no setting", "router.settings.limits.journal_files=8"),
        ("is no setting", "router.settings.limits.input_queue=9"),
        ("whole number", "segd.settings.limits.memory_bytes=lots"),
        ("belongs to the chart", "segd.settings.data_dir=/elsewhere"),
        ("only one", ISSUER, "tls.existingSecret=mine"),
        ("tls.maxReplicas", ISSUER, "metad.replicas=17"),
        ("Set etcd.endpoints", "etcd.user=u"),
        ("etcd.caSecret", "etcd.endpoints={https://etcd:2379}"),
        ("cannot move", ETCD),
        ("storage.size must stay", "segd.storage.size=1Ti"),
        ("tls must stay", ISSUER),
    ]:
        refused(text, *values)


def test_the_notes_warn_of_too_few_replicas():
    for value, warns in [("segd.replicas=3", False), ("segd.replicas=2", True),
                         ("metad.replicas=1", True)]:
        notes = subprocess.check_output(
            ["helm", "install", "log", CHART, "-n", "log", f"--set={value}", *ONLINE],
            text=True).split("NOTES:")[1]
        assert ("Warning" in notes) == warns, notes


def test_the_console_only_reads():
    assert "deployment/console" not in render()
    for signer in [[], [ISSUER], ["tls.existingSecret=mine"]]:
        objects = render("console.enabled=true,console.tokenSecret=key", *signer, online=not signer)
        spec = objects["deployment/console"]["spec"]["template"]["spec"]
        assert "--read-only" in spec["containers"][0]["command"]
        sources = spec["volumes"][0]["projected"]["sources"]
        secrets = [it["secret"] for it in sources if "secret" in it]
        files = {item["path"] for secret in secrets for item in secret["items"]}
        assert files == {"ca.crt", "monitor.crt", "monitor.key", "token"}, files
        assert not restarted(render(*signer, online=not signer), objects)
    hosts = [it["addr"].split(".")[0] for it in settings(objects, "console")["routers"]]
    assert len(hosts) == 3 and all(f"service/{host}" in objects for host in hosts)
    refused("traceUrl", "console.traceUrl=https://no.id")


def test_a_load_is_the_template_of_an_indexed_job():
    assert "cronjob/load" not in render() and "cronjob/load" not in render("load=null")
    # `--reuse-values` from 0.3.0 gives the load no defaults.
    assert "cronjob/load" in render("load.pods=1,load.podTemplate=null,load.resources=null")
    objects = render("load.pods=3,load.workload=topics: 9", "load.args={--rate=900}")
    assert not restarted(render(), objects)
    assert objects["configmap/load"]["data"]["workload.yaml"] == "topics: 9"
    spec = objects["cronjob/load"]["spec"]
    job = spec["jobTemplate"]["spec"]
    assert spec["suspend"] and job["completionMode"] == "Indexed"
    assert job["completions"] == job["parallelism"] == 3
    [container] = job["template"]["spec"]["containers"]
    flags = {"--share=$(SHARE)/3", "--workload=/etc/load/workload.yaml", "--rate=900"}
    assert flags < set(container["command"])
    assert {"SHARE", "JOB_UID"} < {it["name"] for it in container["env"]}


def test_the_chart_ships_the_alerts_and_dashboards():
    objects = render(ISSUER, "watch.prometheus=true,watch.dashboards=true", online=False)
    folder = ROOT / "deploy/watch"
    rules = yaml.safe_load((folder / "rules.yaml").read_text())
    assert objects["prometheusrule/seamlog"]["spec"] == rules
    for name in ["overview.json", "nodes.json"]:
        shipped = objects["configmap/seamlog-dashboards"]["data"]["seamlog-" + name]
        assert shipped == (folder / name).read_text()
