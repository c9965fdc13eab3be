"""Puts load on a server with Celery. The package comment of libraries describes the arguments."""

import collections
import itertools
import os
import signal
import sys
import time

from driver import PATIENCE, running

BACKLOG = 64  # tasks whose results have not been read


def celery(url, queue, warmup, duration):
    """Returns the results per second that one producer gets from a worker with 16 processes."""
    os.environ["BROKER"] = url
    from tasks import add

    numbers, pending = itertools.count(), collections.deque()

    def send():
        n = next(numbers)
        pending.append((n, add.apply_async((n, 1), queue=queue)))

    def receive():
        n, result = pending.popleft()
        assert result.get(PATIENCE) == n + 1

    def run(seconds):
        begun, completed = time.monotonic(), 0
        while time.monotonic() - begun < seconds:
            send()
            receive()
            completed += 1
        return completed / (time.monotonic() - begun)

    with running("bin/celery", "--app", "tasks", "worker", "--concurrency", "16", "--queues", queue):
        send()
        receive()  # the worker has started
        for _ in range(BACKLOG - 1):
            send()
        run(warmup)
        rate = run(duration)
        while pending:
            receive()
    return rate


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # so that the worker is stopped
    _, _, address, name, *seconds = sys.argv
    print(celery(f"redis://{address}/0", name, *map(float, seconds)), 0)
