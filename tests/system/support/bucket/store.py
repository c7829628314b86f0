"""Runs MinIO for one test, and looks into it with requests of its own."""

import contextlib
import hashlib
import hmac
import http.client
import os
import select
import shutil
import signal
import socket
import ssl
import threading
import time
import uuid
from pathlib import Path
from unittest import mock
from urllib.parse import quote
from xml.etree import ElementTree

from ..paths import SUPPORT
from ..processes import Background, free_port, run

BUCKET, URL = "seam", "s3://seam"
# A distant store takes about this long for each request. A `Store` with a delay needs Go.
DELAY_MS = 50
# Each credential of a run contains this, also a wrong one.
SECRET = uuid.uuid4().hex[:12]
KEY_ID, KEY = f"id{SECRET}", f"key{SECRET}"


class Store:
    """Has one private bucket. Programs that start within `with` find it in their environment."""

    def __init__(self, delay_ms=0, caches=False):
        self.delay_ms, self.caches, self.port = delay_ms, caches, free_port()

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.callback(shutil.rmtree, "store", ignore_errors=True)
            address = f"127.0.0.1:{self.port}"
            own = {"MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": KEY, "MINIO_UPDATE": "off",
                   "MINIO_BROWSER": "off", "HOME": str(Path("store/home").resolve())}
            self.server = stack.enter_context(Background(
                "minio", "minio", "server", "--quiet", "--address", address, "store/data",
                env=os.environ | own))
            self.server.until("the store takes a bucket", self.makes_bucket)
            if self.delay_ms:
                run("go", "build", "-o", "store/delay", SUPPORT / "bucket/delay.go", timeout_s=900)
                proxy = Background("delay", "store/delay", address, f"{self.delay_ms}ms",
                                   *["cache"] * self.caches)
                stack.enter_context(proxy).until("the proxy listens", proxy.lines)
                address = proxy.lines()[0]
            stack.enter_context(variables(
                AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=KEY, AWS_SESSION_TOKEN="",
                AWS_REGION="us-east-1", AWS_ALLOW_HTTP="true",
                AWS_ENDPOINT_URL=f"http://{address}"))
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def makes_bucket(self):
        with contextlib.suppress(OSError, AssertionError):
            return self.call("PUT") is not None

    def call(self, method, name="", query=None, body=b""):
        """Sends a request with a signature of version 4, and returns the body of its success."""
        path, now = f"/{BUCKET}/{quote(name)}", time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        pairs = sorted((query or {}).items())
        query = "&".join(f"{key}={quote(value, safe='')}" for key, value in pairs)
        digest, scope = hashlib.sha256(body).hexdigest(), f"{now[:8]}/us-east-1/s3/aws4_request"
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest,
                   "x-amz-date": now}
        lines, names = [f"{key}:{value}" for key, value in headers.items()], ";".join(headers)
        request = "\n".join([method, path, query, *lines, "", names, digest])
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signature = f"AWS4{KEY}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={KEY_ID}/{scope},"
                                    f"SignedHeaders={names},Signature={signature.hex()}")
        with contextlib.closing(http.client.HTTPConnection(headers["host"], timeout=120)) as link:
            link.request(method, f"{path}?{query}", body, headers)
            answer = link.getresponse()
            content = answer.read()
        assert answer.status < 300, f"{method} {path}: {answer.status} {content[:500]}"
        return content

    def objects(self, prefix=""):
        """Returns the ETag of each object, by its name."""
        found, query = {}, {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.call("GET", query=query))
            for it in page.iterfind("{*}Contents"):
                found[it.findtext("{*}Key")] = it.findtext("{*}ETag")
            query["continuation-token"] = page.findtext("{*}NextContinuationToken")
            if not query["continuation-token"]:
                return found

    @contextlib.contextmanager
    def frozen(self):
        """The kernel still accepts connections meanwhile, and nothing answers."""
        self.server.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.server.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def behind_tls12(self):
        """Lets new programs reach the store only through TLS 1.2, with a CA of its own."""
        new = "openssl req -x509 -nodes -newkey rsa:2048 -days 1"
        run(*f"{new} -subj /CN=ca -keyout ca.key -out ca.crt".split())
        run(*f"{new} -subj /CN=store -keyout store.key -out store.crt -CA ca.crt -CAkey ca.key"
            " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE".split())
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("store.crt", "store.key")
        context.maximum_version = ssl.TLSVersion.TLSv1_2

        def relay(plain):
            with (contextlib.suppress(OSError), context.wrap_socket(plain, True) as client,
                  socket.create_connection(("127.0.0.1", self.port)) as server):
                while True:
                    source = select.select([client, server], [], [])[0][0]
                    # This takes a whole record of TLS, so nothing stays hidden from `select`.
                    if not (data := source.recv(1 << 16)):
                        return
                    (server if source is client else client).sendall(data)

        def accept():
            with contextlib.suppress(OSError):
                while True:
                    threading.Thread(target=relay, args=listener.accept()[:1], daemon=True).start()

        with socket.create_server(("127.0.0.1", 0)) as listener:
            threading.Thread(target=accept, daemon=True).start()
            with variables(AWS_ENDPOINT_URL=f"https://127.0.0.1:{listener.getsockname()[1]}",
                           AWS_ALLOW_HTTP="false", SSL_CERT_FILE=str(Path("ca.crt").resolve())):
                yield


def variables(**changes):
    """Gives these variables to the programs that start within the block."""
    return mock.patch.dict(os.environ, changes)
