"""Gives both systems and their clients one certificate, and checks which listeners encrypt."""

import contextlib
import socket
import ssl
import struct
from pathlib import Path

from tests.system.support.processes import run

CERT, KEY, BOTH = Path("tls.crt"), Path("tls.key"), Path("tls.pem")
CLIENT_FILE = Path("tls.properties")
# Seamlog's servers use this cipher among themselves. Java would choose a costlier one.
COMMON = f"""\
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
ssl.truststore.type=PEM
ssl.truststore.location={CERT}
"""
BROKER_SETTINGS = f"""\
{COMMON}security.inter.broker.protocol=SSL
ssl.keystore.type=PEM
ssl.keystore.location={BOTH}
"""
CORRELATION_ID = b"seam"
# This is version 0 of the request ApiVersions, without a client id. Every listener answers it.
REQUEST = struct.pack(">ihh4sh", 10, 18, 0, CORRELATION_ID, -1)


def write_files():
    """Writes a self-signed certificate for loopback, its key, and the clients' settings."""
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
        "-subj", "/CN=compare", "-addext", "subjectAltName=IP:127.0.0.1",
        "-keyout", KEY, "-out", CERT)
    BOTH.write_text(KEY.read_text() + CERT.read_text())
    CLIENT_FILE.write_text(f"{COMMON}security.protocol=SSL\n")


def router_settings():
    return [f"router.kafka.tls.cert={CERT.resolve()}", f"router.kafka.tls.key={KEY.resolve()}"]


def answers(address, encrypted):
    """Returns whether a listener answers a request. One that does not must hang up."""
    host, port = address.rsplit(":", 1)
    with contextlib.ExitStack() as stack:
        link = stack.enter_context(socket.create_connection((host, port), timeout=60))
        if encrypted:
            context = ssl.create_default_context(cafile=CERT)
            link = stack.enter_context(context.wrap_socket(link, server_hostname=host))
        try:
            link.sendall(REQUEST)
            return stack.enter_context(link.makefile("rb")).read(8)[4:] == CORRELATION_ID
        except ConnectionError:
            return False


def check_listeners(owner, addresses, encrypted):
    """Fails unless each listener speaks only TLS, or without `encrypted`, plaintext."""
    for address in addresses:
        assert answers(address, encrypted), f"{owner} does not answer at {address}"
        if encrypted:
            assert not answers(address, False), f"{owner} answers in plaintext at {address}"
    how = "over TLS, and refuse plaintext" if encrypted else "in plaintext"
    print(f"The {len(addresses)} listeners of {owner} answer {how}.")
