"""Runs a real Jaeger and a real Prometheus, and asks them what an operator would."""

import contextlib
import json
import urllib.parse
import urllib.request
from pathlib import Path

from .needs import installed
from .paths import ROOT
from .processes import Background, free_port


def get(address, path, **query):
    """Returns the JSON key `data` of the answer, or None while the server does not answer."""
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError):
        url = f"http://{address}{path}?{urllib.parse.urlencode(query)}"
        return json.load(direct.open(url, timeout=60))["data"] or []


@contextlib.contextmanager
def jaeger():
    """Yields the collector's URL, and a function that searches metad's traces as the UI does."""
    otlp, http, grpc = (f"127.0.0.1:{free_port()}" for _ in range(3))
    Path("jaeger.yaml").write_text(json.dumps({
        "service": {
            "extensions": ["jaeger_storage", "jaeger_query"],
            "pipelines": {
                "traces": {"receivers": ["otlp"], "exporters": ["jaeger_storage_exporter"]}},
            "telemetry": {"metrics": {"level": "none"}}},
        "extensions": {
            "jaeger_storage": {"backends": {"all": {"memory": {"max_traces": 100_000}}}},
            "jaeger_query": {"storage": {"traces": "all"}, "http": {"endpoint": http},
                             "grpc": {"endpoint": grpc}}},
        "receivers": {"otlp": {"protocols": {"grpc": {"endpoint": otlp}}}},
        "exporters": {"jaeger_storage_exporter": {"trace_storage": "all"}}}))

    def search(tags=None, **query):
        return get(http, "/api/traces", service="metad", limit=10_000, tags=json.dumps(tags or {}),
                   **query)

    with Background("jaeger", installed("jaeger") / "jaeger", "--config", "jaeger.yaml") as server:
        server.until("Jaeger's start", lambda: get(http, "/api/services") is not None)
        yield f"http://{otlp}", search


@contextlib.contextmanager
def prometheus(processes):
    """Scrapes some of `Cluster.processes`. Yields a function that evaluates a shipped panel."""
    http = f"127.0.0.1:{free_port()}"
    targets = {"targets": [it["metrics"] for it in processes], "labels": {"namespace": "local"}}
    Path("prometheus.yaml").write_text(json.dumps({
        "global": {"scrape_interval": "2s"},
        "scrape_configs": [{"job_name": "seamlog", "static_configs": [targets]}]}))

    def panel(title):
        panels = json.loads((ROOT / "deploy/watch/overview.json").read_text())["panels"]
        [query] = (it["targets"][0]["expr"] for it in panels if it["title"] == title)
        query = query.replace("$namespace", "local").replace("$__rate_interval", "5m")
        return get(http, "/api/v1/query", query=query)["result"]

    with Background("prometheus", "prometheus", "--config.file=prometheus.yaml",
                    f"--web.listen-address={http}", "--storage.tsdb.path=prometheus") as server:
        server.until("a scrape", lambda: get(http, "/api/v1/label/job/values"))
        yield panel
