"""The application of Celery."""

import os

from celery import Celery

app = Celery("tasks", broker=os.environ["BROKER"], backend=os.environ["BROKER"])


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task(ignore_result=True)
def report(n):
    os.write(1, f"done {n}\n".encode())  # the worker redirects sys.stdout to its log
