"""Job queues from Debian, through one node, while another one dies: jobs.py PORT

Adds jobs until its input is closed. Each writes its number down; in the end all must have run.
"""

import os
import pathlib
import select
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).parent
WAIT_S = 60  # for what takes moments on an idle machine


def note(queue, number):
    with open(pathlib.Path(os.environ["NOTES"], queue), "a", encoding="ascii") as notes:
        notes.write(f"{number}\n")


def celery_app():
    import celery
    app = celery.Celery("jobs", broker=os.environ["BROKER"])
    return app, app.task(name="jobs.note")(note)


if os.environ.get("CELERY_WORKER"):
    app, _ = celery_app()


def main():
    port = int(sys.argv[1])
    import redis
    import rq

    broker = f"redis://127.0.0.1:{port}/0"
    with tempfile.TemporaryDirectory() as directory:
        os.environ.update(NOTES=directory, BROKER=broker, PYTHONPATH=str(HERE))
        workers = [
            subprocess.Popen([sys.executable, "-m", "rq.cli", "worker", "--url", broker,
                              "--worker-class", "rq.SimpleWorker"], stderr=subprocess.DEVNULL),
            subprocess.Popen([sys.executable, "-m", "celery", "-A", "jobs", "worker", "-P", "solo",
                              "-l", "error"], env={**os.environ, "CELERY_WORKER": "1"},
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)]
        try:
            queue = rq.Queue(connection=redis.Redis(port=port))
            _, task = celery_app()
            count = 0
            while not select.select([sys.stdin], [], [], 0.02)[0]:
                if len(queue) > 50:  # on a busy machine the worker would never catch up
                    continue
                queue.enqueue("jobs.note", "rq", count)
                task.delay("celery", count)
                count += 1

            wanted = {str(number) for number in range(count)}
            limit = time.monotonic() + WAIT_S
            for name in ("rq", "celery"):
                notes = pathlib.Path(directory, name)
                while not notes.exists() or set(notes.read_text().split()) != wanted:
                    if time.monotonic() > limit:
                        done = len(set(notes.read_text().split())) if notes.exists() else 0
                        sys.exit(f"{name}: {done} of {count} jobs ran")
                    time.sleep(0.05)
        finally:
            for worker in workers:
                worker.terminate()
            for worker in workers:
                worker.wait()


if __name__ == "__main__":
    main()
