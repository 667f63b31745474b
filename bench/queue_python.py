"""Prints how many jobs a second one producer adds and one worker runs, with default key names.

    queue_python.py celery|rq PORT
"""

import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable

import celery
import redis
import rq

JOBS = 300
WORKERS = {"celery": ["celery", "-A", "queue_python", "worker", "-P", "solo", "-l", "error"],
           "rq": ["rq.cli", "worker", "--worker-class", "rq.SimpleWorker", "--quiet"]}

app = celery.Celery("bench", broker=os.environ.get("RQ_REDIS_URL"))


def report() -> None:
    print("done", file=sys.__stdout__, flush=True)


task = app.task(name="report")(report)


def main() -> None:
    name, url = sys.argv[1], f"redis://127.0.0.1:{sys.argv[2]}/0"
    app.conf.broker_url = url
    queue = rq.Queue(connection=redis.Redis.from_url(url))
    add: Callable[[], object] = (
        task.delay if name == "celery" else lambda: queue.enqueue("queue_python.report"))
    environment = {**os.environ, "RQ_REDIS_URL": url,
                   "PYTHONPATH": str(pathlib.Path(__file__).parent)}
    with subprocess.Popen([sys.executable, "-B", "-m", *WORKERS[name]], env=environment, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as worker:
        assert worker.stdout is not None
        reports = (line for line in worker.stdout if line == "done\n")
        try:
            add()
            next(reports)  # the worker has started
            begun = time.monotonic()
            for _ in range(JOBS):
                add()
            for _ in range(JOBS):
                next(reports)
            print(JOBS / (time.monotonic() - begun))
        finally:
            worker.kill()


if __name__ == "__main__":
    main()
