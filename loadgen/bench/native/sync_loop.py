"""Times a bare loop of small syncs, which shows the stalls of the disk itself."""

import contextlib
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

PAUSE_S = 0.02


@contextlib.contextmanager
def sync_loop():
    """Syncs one block in the current folder again and again. Yields the (begin, end) of each."""
    spans, stop = [], threading.Event()

    def loop(file):
        while not stop.wait(PAUSE_S):
            began = time.time()
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file)
            spans.append((began, time.time()))

    with open("sync-loop", "wb") as file, ThreadPoolExecutor() as pool:
        looping = pool.submit(loop, file)
        try:
            yield spans
        finally:
            stop.set()
        looping.result()
