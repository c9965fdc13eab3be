"""Uses the Python libraries. The package comment of libraries describes the arguments."""

import asyncio
import contextlib
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

PATIENCE = 60  # seconds
RQ_QUEUES = "high", "low"
RQ_PRODUCERS = RQ_WORKERS = 4


def redis_py_lock(url):
    client = redis.Redis.from_url(url)
    lock, rival = client.lock("py-lock", timeout=PATIENCE), client.lock("py-lock")
    assert lock.acquire(blocking=False) and not rival.acquire(blocking=False)
    assert lock.extend(PATIENCE) and client.ttl("py-lock") > PATIENCE
    assert lock.reacquire() and lock.owned()
    lock.release()
    assert rival.acquire(blocking=False)
    rival.release()


def django_redis(url):
    from django.conf import settings

    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}})
    from django.core.cache import cache

    cache.set_many({"visits": 1, "user": {"name": "ann"}})
    with cache.lock("django-lock"):
        assert cache.incr("visits", 2) == 3
    assert cache.get("user") == {"name": "ann"}
    assert cache.delete_pattern("vis*") == 1


def python_redis_lock(url):
    import redis_lock

    client = redis.Redis.from_url(url)
    lock, rival = (redis_lock.Lock(client, "blocking", expire=2 * PATIENCE) for _ in range(2))
    assert lock.acquire() and not rival.acquire(blocking=False)
    lock.extend()
    threading.Timer(0.2, lock.release).start()
    assert rival.acquire(timeout=PATIENCE)
    rival.release()


def limits(url):
    from limits import parse, storage, strategies

    store, limit = storage.storage_from_string(url), parse("3/day")
    for kind in strategies.STRATEGIES.values():
        limiter = kind(store)
        assert [limiter.hit(limit, kind.__name__) for _ in range(4)] == [True, True, True, False], kind
        assert limiter.get_window_stats(limit, kind.__name__).remaining == 0
    assert store.reset() >= 3


def channels_redis(url):
    from channels_redis.core import RedisChannelLayer
    from channels_redis.pubsub import RedisPubSubChannelLayer

    async def use(kind):
        layer, sender = kind(hosts=[url]), kind(hosts=[url])
        channel = await layer.new_channel()
        await layer.group_add("room", channel)
        await asyncio.sleep(1)  # the layer does not wait for its subscriptions
        await sender.send(channel, {"type": "direct"})
        assert await asyncio.wait_for(layer.receive(channel), PATIENCE) == {"type": "direct"}
        await sender.group_send("room", {"type": "group"})
        assert await asyncio.wait_for(layer.receive(channel), PATIENCE) == {"type": "group"}
        await layer.group_discard("room", channel)
        await layer.flush()
        await sender.flush()

    for kind in RedisChannelLayer, RedisPubSubChannelLayer:
        asyncio.run(use(kind))


@contextlib.contextmanager
def running(*command):
    worker = subprocess.Popen(command, stdout=sys.stderr)
    try:
        yield
    finally:
        worker.terminate()
        worker.wait()


def rq_work(url):
    # SimpleWorker runs a job without a fork.
    os.execv("bin/rq", ["bin/rq", "worker", "--url", url, "--quiet", "--worker-class", "rq.worker.SimpleWorker", *RQ_QUEUES])


def rq_produce(url, first, end):
    from rq import Queue, Worker

    client = redis.Redis.from_url(url)
    queues = [Queue(name, connection=client) for name in RQ_QUEUES]
    while len(workers := Worker.all_keys(connection=client)) < RQ_WORKERS:
        time.sleep(0.1)

    def enqueue(n):
        queues[n // RQ_PRODUCERS % len(queues)].enqueue("os.write", 1, f"done {n}\n".encode())
        return n

    jobs = range(int(first), int(end))
    with ThreadPoolExecutor(RQ_PRODUCERS) as producers:
        for at in range(0, len(jobs), RQ_PRODUCERS):
            # An idle worker pops a job as soon as it is pushed.
            while any(queue.count for queue in queues) or any(client.hget(key, "state") == b"busy" for key in workers):
                time.sleep(0.02)
            for n in producers.map(enqueue, jobs[at : at + RQ_PRODUCERS]):
                print("ack", n, flush=True)


def rq(url, mode=None, *bounds):
    if mode:
        {"work": rq_work, "produce": rq_produce}[mode](url, *bounds)
        return
    from rq import Queue
    from rq.results import Result

    def result(job):
        return next(filter(None, (job.latest_result(timeout=1) for _ in range(PATIENCE))))

    queue = Queue(connection=redis.Redis.from_url(url))
    with running("bin/rq", "worker", "--url", url):
        first = queue.enqueue("operator.add", 1, 2)
        failing = queue.enqueue("operator.truediv", 1, 0)
        second = queue.enqueue("operator.mul", 2, 3, depends_on=first)
        assert result(first).return_value == 3
        assert result(failing).type == Result.Type.FAILED
        assert result(second).return_value == 6
    assert first.id in queue.finished_job_registry and failing.id in queue.failed_job_registry


def celery(url, mode=None, *bounds):
    os.environ["BROKER"] = url
    worker = ["bin/celery", "--app", "tasks", "worker"]
    if mode == "work":
        os.execv(worker[0], worker + ["--concurrency", "16"])
    from celery import chord
    from tasks import add, app, report, total

    if mode == "await-idle":
        inspect = app.control.inspect(timeout=PATIENCE, limit=1)
        while any(any(ask().values()) for ask in (inspect.reserved, inspect.active)):
            time.sleep(0.1)
        return
    if mode == "produce":
        for n in range(*map(int, bounds)):
            try:
                report.delay(n)
                print("ack", n, flush=True)
            except Exception as error:
                print("error", repr(error), flush=True)
                time.sleep(0.1)
        return
    with running(*worker):
        assert add.delay(1, 2).get(PATIENCE) == 3
        assert add.apply_async((2, 2), countdown=0.2).get(PATIENCE) == 4
        assert chord(add.s(n, n) for n in range(4))(total.s()).get(PATIENCE) == 12


def redis_py_sentinel(url, mode=None, *bounds):
    sentinels = [address.split(":") for address in url.split("/")[2].split(",")]
    sentinel = redis.Sentinel([(host, int(port)) for host, port in sentinels])
    master = sentinel.master_for("mymaster")
    if not mode:
        assert master.set("py-sentinel", "value")
        assert sentinel.discover_slaves("mymaster") == []  # so slave_for reads from the master
        assert sentinel.slave_for("mymaster").get("py-sentinel") == b"value"
        return
    for n in range(*map(int, bounds)):
        try:
            master.set(f"redis-py-sentinel:{n}", n)
            print("ack", n, flush=True)
        except redis.RedisError as error:
            print("error", repr(error), flush=True)
            time.sleep(0.1)


if __name__ == "__main__":
    globals()[sys.argv[1].replace("-", "_")](f"redis://{sys.argv[2]}/0", *sys.argv[3:])
