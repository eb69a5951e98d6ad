"""The users of real_programs.py. They are threads in the workstation's network namespace."""
import contextlib
import ctypes
import http.client
import json
import re
import ssl
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

from lab import ADDRESSES, Failed, check, wait_for

CLONE_NEWNET = 0x40000000
PAUSE_S = 0.25
JOB_PAUSE_S = 1  # RQ starts a process for each
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


def connect(site):
    """A connection from the workstation to n1's entry port."""
    def in_thread():
        with open(f"/proc/{site.machines['workstation'].pid}/ns/net") as namespace:
            if ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                raise Failed("cannot enter the workstation's network")
        connection = http.client.HTTPSConnection(ADDRESSES["n1"], timeout=120, context=TLS)
        connection.auto_open = False  # another thread would connect from the host
        connection.connect()
        return connection
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(in_thread).result()


class Client:
    """Keeps its connection and its cookie, and repeats no request."""

    def __init__(self, site):
        self.site, self.connection, self.cookie = site, None, ""

    def request(self, url, body=None, **headers):
        """Takes HOST/PATH, and returns the status and the text. The status is 0 without an answer."""
        host, _, path = url.partition("/")
        try:
            if self.connection is None or self.connection.sock is None:
                self.connection = connect(self.site)
            self.connection.request("POST" if body else "GET", f"/{path}", body and json.dumps(body), {
                "Host": host, "Content-Type": "application/json", "Cookie": self.cookie, **headers})
            answer = self.connection.getresponse()
            if cookie := answer.headers["set-cookie"]:
                self.cookie = "" if "Max-Age=0" in cookie else cookie.partition(";")[0]
            return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self.connection = None
            return 0, repr(error)


class Writer:
    """Posts names to a URL that lists them on GET."""

    def __init__(self, site, url):
        self.site, self.url, self.client = site, url, Client(site)
        self.acknowledged, self.failures, self.successes = site.acknowledged.setdefault(url, []), [], 0

    def act(self, **more):
        name = uuid.uuid4().hex
        status, text = self.client.request(self.url, {"name": name, **more})
        if status in (200, 201):
            self.acknowledged.append(name)
            self.successes += 1
        else:
            self.failures.append((status, text[:80]))

    def check_writes(self):
        """Checks those that are acknowledged by now."""
        names = list(self.acknowledged)

        def find_lost():
            listed = Client(self.site).request(self.url)[1]
            return [name for name in names if name not in listed]
        with contextlib.suppress(Failed):  # jobs may still wait
            wait_for("the writes", lambda: not find_lost(), 180, 0.5)
        lost = find_lost()
        check(names and not lost, f"{self.url} has lost {len(lost)} of {len(names)} acknowledged writes")


class Visitors:
    """Each comes without a cookie, and loads the page and then its bundle."""

    def __init__(self, site, url):
        self.url, self.client = url, Client(site)
        self.visits, self.failures, self.successes = [], [], 0

    def act(self):
        self.client.cookie = ""
        status, page = self.client.request(self.url, Accept="text/html")
        if status != 200:
            self.failures.append((status, page[:80]))
            return
        bundle = re.search('src="/(.*?)"', page)[1]
        self.visits.append((bundle, self.client.request(self.url + bundle)[0]))
        self.successes += 1

    def check_bundles(self):
        """The old release may leave between its last page and that page's bundle."""
        bundles = [bundle for bundle, _ in self.visits]
        last_old = max(i for i, bundle in enumerate(bundles) if bundle == bundles[0])
        lost = [i for i, (_, status) in enumerate(self.visits) if status != 200 and i != last_old]
        check(bundles[0] != bundles[-1] and not lost and not self.failures,
              f"{len(lost)} of {len(bundles)} pages of two releases lacked their bundle {self.failures}")
        check(not self.client.cookie, "the last visitor got no cookie")


def await_successes(users):
    for user, wanted in [(user, user.successes + 3) for user in users]:
        try:
            wait_for(f"answers of {user.url}", lambda: user.successes >= wanted, 300, 0.1)
        except Failed as error:
            raise Failed(f"{error}: {user.failures[-1:]}") from None


@contextlib.contextmanager
def load(*users, succeeds_afterwards=True):
    """They act from before the block until after it."""
    over = threading.Event()

    def repeat(user):
        while not over.wait(JOB_PAUSE_S if user.url.endswith("/jobs") else PAUSE_S):
            user.act()
    with ThreadPoolExecutor(len(users)) as pool:
        threads = [pool.submit(repeat, user) for user in users]
        try:
            await_successes(users)
            yield
            if succeeds_afterwards:
                await_successes(users)
        finally:
            over.set()
            for thread in threads:
                thread.result()
