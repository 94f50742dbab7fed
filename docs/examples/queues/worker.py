"""A worker for a Millrace queue. It needs Python 3.8 or later, and only the standard library.

Put this file beside your application, and give it a handler:

    from worker import Worker
    Worker(["https://10.0.0.1:9644", "https://10.0.0.2:9644"], "jobs", login="USER:PASSWORD").run(handle)

Or replace handle() at the end of this file, and run it:

    python3 worker.py http://127.0.0.1:9644 jobs
    SSL_CERT_FILE=ca.pem WORKER_LOGIN=USER:PASSWORD python3 worker.py https://10.0.0.1:9644,https://10.0.0.2:9644 jobs

A thread extends the job's lock while the handler runs, so the handler needs its own timeouts. Native code that holds the
global interpreter lock stops that thread. Give the queue a --lock of at least twice the longest such call.
"""
import asyncio
import base64
import collections
import email.utils
import http.client
import inspect
import json
import logging
import os
import signal
import sys
import threading
import time
import urllib.parse

POLL_SECONDS = 5  # also how long an idle worker takes to stop
RECEIVE_TIMEOUT_SECONDS = POLL_SECONDS + 15
MAX_EXTEND_INTERVAL_SECONDS = 10
STOP_SECONDS = 15  # how long a stopping worker tries to acknowledge its last job
MAX_REASON_LENGTH = 300
BAD_REQUEST, JOB_TOO_LARGE, TOO_MANY_REQUESTS = 400, 422, 429
STOP_SIGNALS = signal.SIGTERM, signal.SIGINT

log = logging.getLogger("millrace.worker")


class Reject(Exception):
    """A handler raises Reject to make the job a dead letter at once. After any other exception, the job is retried."""


class Refused(Exception):
    """The cluster has refused a request, and a retry would not help."""

    def __init__(self, status, body):
        super().__init__(f"status {status}: {body}")
        self.status = status


class Worker:
    """Does the jobs of one queue, one at a time. For more, run several processes, or one Worker in each thread."""

    def __init__(self, nodes, queue, login=None):
        """nodes is a list of the URLs of the nodes' HTTP ports. login is "USER:PASSWORD"."""
        self._client = _Client(nodes, queue, login)
        self._stopping = False

    def run(self, handler):
        """Calls handler(job) for each job until stop() is called. In the main thread, SIGTERM and SIGINT call stop().

        A job can come twice, so it must be safe to repeat. Raises Refused if the login is wrong or the queue is missing.
        """
        previous = {}
        if threading.current_thread() is threading.main_thread():
            previous = {number: signal.signal(number, self._on_signal) for number in STOP_SIGNALS}
        if hasattr(os, "register_at_fork"):  # the children of multiprocessing must still end on SIGTERM
            os.register_at_fork(after_in_child=lambda: _set_signal_handlers(previous))
        try:
            while not self._stopping:
                self._work_once(handler)
        finally:
            self._client.close()
            _set_signal_handlers(previous)
            previous.clear()

    def stop(self):
        """Makes run() return when the current job is finished and acknowledged."""
        self._stopping = True

    def _on_signal(self, _number, _frame):
        _set_signal_handlers(dict.fromkeys(STOP_SIGNALS, signal.SIG_DFL))  # a second signal ends the process at once
        self.stop()

    def _work_once(self, handler):
        # A stop does not interrupt this request. Its response may already have a job, which would then stay locked.
        try:
            response = self._client.call("receive", {"wait": POLL_SECONDS}, RECEIVE_TIMEOUT_SECONDS, lambda: self._stopping)
        except Refused as refusal:
            if refusal.status != JOB_TOO_LARGE:
                raise
            log.warning("skipped a job: %s", refusal)
            return
        for job in response.body["jobs"] if response else []:
            lock = _Lock(self._client, job, response.date)
            operation, details = "release", {}  # if the handler ends the program, as with sys.exit()
            try:
                with lock:
                    operation, details = _attempt(handler, job, lock.name)
            finally:
                lock.acknowledge(operation, details, lambda: self._stopping)


def _set_signal_handlers(handlers):
    for number, handler in handlers.items():
        signal.signal(number, handler)


def _attempt(handler, job, name):
    """Calls the handler, and returns the operation that acknowledges the job, with its parameters."""
    try:
        result = handler(job)
        if inspect.isawaitable(result):
            result = asyncio.run(_await(result))
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError("the handler is a generator, so its code has not run; remove its yield")
    except (Exception, asyncio.CancelledError) as error:
        log.exception("%s failed", name)
        reason = f"{type(error).__name__}: {error}"[:MAX_REASON_LENGTH].encode(errors="replace")
        return "reject" if isinstance(error, Reject) else "release", {"reason": reason}
    return "accept", {}


async def _await(awaitable):
    return await awaitable


class _Lock:
    """The lock on one job. Within a with statement, a thread extends it."""

    def __init__(self, client, job, date):
        self.name = f"job {job['partition']}:{job['offset']} (attempt {job['attempt']})"
        self._client = client
        self._receipt = {"receipt": job["receipt"]}
        self._finished = threading.Event()
        self._thread = threading.Thread(target=self._extend, daemon=True)
        self._measure(job["locked_until"], date)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._finished.set()
        self._thread.join()

    def _measure(self, locked_until_ms, date):
        # Both times are the node's, so this machine's clock may be wrong. The date is rounded down to a second.
        self._seconds = max(locked_until_ms / 1000 - date - 1, 1)
        self._interval = min(self._seconds / 3, MAX_EXTEND_INTERVAL_SECONDS)
        self._timeout = max(self._interval / 2, 1)  # leaves time to try other nodes if one hangs

    def _extend(self):
        try:
            while not self._finished.wait(self._interval):
                if response := self._client.call("extend", self._receipt, self._timeout, self._finished.is_set):
                    self._measure(response.body["results"][0]["locked_until"], response.date)
        except Refused as refusal:
            log.warning("%s has lost its lock, and may run again: %s", self.name, refusal)

    def acknowledge(self, operation, details, is_stopping):
        """Sends accept, release or reject, and retries until the lock must have expired, or for STOP_SECONDS if the worker is stopping."""
        began = time.monotonic()

        def give_up():
            return time.monotonic() - began > (min(self._seconds, STOP_SECONDS) if is_stopping() else self._seconds)

        try:
            if not self._client.call(operation, {**self._receipt, **details}, self._timeout, give_up):
                log.warning("%s may run again: no node has answered %s", self.name, operation)
        except Refused as refusal:
            if refusal.status == BAD_REQUEST and details:  # Millrace 1.1 takes no reason
                self.acknowledge(operation, {}, is_stopping)
            else:
                log.warning("%s may run again: %s", self.name, refusal)


_Response = collections.namedtuple("_Response", "body date")


class _Client:
    """Sends the operations of one queue to any node that answers. Only one thread uses it at a time."""

    def __init__(self, nodes, queue, login):
        self._nodes = collections.deque(urllib.parse.urlsplit(node) for node in nodes)
        self._path = "/v1/queues/" + urllib.parse.quote(queue, safe="")
        self._headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}
        self._connection = None
        if not self._nodes or any(node.scheme not in ("http", "https") for node in self._nodes):
            raise ValueError("nodes must be a list of URLs, such as http://127.0.0.1:9644")
        if login and any(node.scheme != "https" for node in self._nodes):
            raise ValueError("a login needs https, or others could read the password")

    def call(self, operation, parameters, timeout, give_up):
        """Tries the nodes in turn while they fail or are busy. Returns None if give_up() is true after a failure."""
        while True:
            pause = 1
            try:
                response = self._post(f"{self._path}/{operation}?{urllib.parse.urlencode(parameters)}", timeout)
                body = response.read().decode(errors="replace").strip()
                if response.status == 200:
                    date = response.getheader("Date")
                    return _Response(json.loads(body), email.utils.parsedate_to_datetime(date).timestamp() if date else time.time())
                if response.status < 500 and response.status != TOO_MANY_REQUESTS:
                    raise Refused(response.status, body)
                failure = f"status {response.status}: {body}"
                pause = int(response.getheader("Retry-After", pause))
            except (OSError, ValueError, http.client.HTTPException) as error:
                failure = repr(error)
            log.warning("%s failed at %s: %s", operation, self._nodes[0].netloc, failure)
            self.close()
            self._nodes.rotate(-1)
            if not give_up():
                time.sleep(min(pause, timeout / 4))
            if give_up():
                return None

    def _post(self, path, timeout):
        node = self._nodes[0]
        if not self._connection:
            connect = http.client.HTTPSConnection if node.scheme == "https" else http.client.HTTPConnection
            self._connection = connect(node.netloc)
        self._connection.timeout = timeout
        if self._connection.sock:
            self._connection.sock.settimeout(timeout)
        self._connection.request("POST", node.path.rstrip("/") + path, headers=self._headers)
        return self._connection.getresponse()

    def close(self):
        if self._connection:
            self._connection.close()
            self._connection = None


def handle(job):
    """Does one job. An exception fails the attempt."""
    print(job.get("value", job.get("value_base64")), flush=True)  # a binary job has only value_base64


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    try:
        Worker(sys.argv[1].split(","), sys.argv[2], os.environ.get("WORKER_LOGIN")).run(handle)
    except (Refused, ValueError) as problem:
        sys.exit(str(problem))
