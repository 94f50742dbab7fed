"""A worker for Millrace's HTTP API that needs only Python's standard library. Put your work in handle().

    python3 worker.py http://127.0.0.1:9644 jobs
    SSL_CERT_FILE=ca.pem WORKER_LOGIN=USER:PASSWORD python3 worker.py https://10.0.0.1:9644,https://10.0.0.2:9644 jobs
"""
import base64
import collections
import http.client
import json
import logging
import os
import sys
import time
import urllib.error
import urllib.request

LOCK_ENDED, JOB_TOO_LARGE, TOO_MANY_REQUESTS = 409, 422, 429

if len(sys.argv) != 3:
    sys.exit(__doc__)
nodes, queue = collections.deque(sys.argv[1].split(",")), sys.argv[2]
headers = {}
if login := os.environ.get("WORKER_LOGIN"):
    if not all(node.startswith("https://") for node in nodes):
        sys.exit("a login needs https, or others could read the password")
    headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()


def handle(job):
    """Does a job, which may come twice. It must end within the queue's --lock. An exception fails the attempt."""
    print(job["value"], flush=True)  # a binary job has value_base64 instead


def call(operation):
    """Returns the response to an operation on the queue. While nodes fail or are busy, it tries them in turn."""
    while True:
        request = urllib.request.Request(f"{nodes[0]}/v1/queues/{queue}/{operation}", method="POST", headers=headers)
        pause = 1
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            logging.warning("%s: %s: %s", nodes[0], error, error.read().decode().strip())
            if error.code in (LOCK_ENDED, JOB_TOO_LARGE):  # the broker decides what becomes of the job
                return {}
            if error.code < 500 and error.code != TOO_MANY_REQUESTS:
                sys.exit(1)
            pause = int(error.headers.get("Retry-After", pause))
        except (OSError, http.client.HTTPException) as error:
            logging.warning("%s: %s", nodes[0], error)
        nodes.rotate()
        time.sleep(pause)


while True:
    for job in call("receive?max=1&wait=20").get("jobs", []):
        try:
            handle(job)
        except Exception:
            logging.exception("job %s:%s failed in attempt %s", job["partition"], job["offset"], job["attempt"])
            call("release?receipt=" + job["receipt"])
        else:
            call("accept?receipt=" + job["receipt"])
