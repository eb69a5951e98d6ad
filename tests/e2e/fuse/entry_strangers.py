#!/usr/bin/python3
"""The target judges the entry port: no stranger reaches a guarded handler, or sets a trusted header."""
import itertools
import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from application import Application
from certificates import Authority
from door import Door, use_one_processor
from e2e import check, dctl_ok, main, wait_for
from judge import Judge, Way, host_of_link
from processes import free_port
from proxy import both_proxies, differs

BALANCER, INSIDER, STRANGER = "127.0.0.2", "127.0.0.3", "127.0.0.9"
INSIDE = ["127.0.0.2/31", "2001:db8::/64"]  # as usual, the balancer's own address is allowed
GUARDED = re.compile(r"/(admin|reports|@me)(/.*)?|/v1/users/[^/]+/keys")
TRUSTED = re.compile(r"x-user|x-forwarded-(?!for$).*|forwarded|x-real-ip|script-name|proxy|http2-settings")
FORGED = "forged"
INNER = b"GET /admin HTTP/1.1\r\nHost: a.test\r\nX-User: forged\r\nX-Trial: %d\r\n\r\n"


class Login(Application):
    """Lets Ann pass. Like a server with WebSockets of its own, it cannot answer an upgrade."""

    def __init__(self):
        super().__init__(self.judge)
        self.seen = []
        handler = self.server.RequestHandlerClass
        handler.end_headers = lambda h, end=handler.end_headers: (h.send_header("x-user", "ann"), end(h))

    def judge(self, request):
        self.seen.append({name.lower(): value for name, value in request.headers.items()})
        return 200 if request.headers["authorization"] == "ann" and not request.headers["upgrade"] else 401


class Site:
    """An application with open and guarded paths, behind a port with TLS and one without."""

    def __init__(self, running, *flags):
        self.judge, self.login, self.secure = running.add(Judge()), running.add(Login()), free_port()
        files = Authority(running.directory("door")).issue("a.test")
        self.door = Door(
            running, f"--fuse.listener.trusted_proxies={BALANCER}", f"--fuse.secrets.a={','.join(files)}",
            f"--fuse.listeners.tls=https://127.0.0.1:{self.secure}?secret=a&trusted_proxies={BALANCER}",
            *flags)
        inside, closed = {"allow_addresses": INSIDE}, {"respond": {"status": 403}, "targets": []}
        login = {"external_auth": {**self.login.targets[0], "timeout": "60s", "response_headers": ["x-user"]}}
        routes = {
            "pages": ({}, {}),
            "timed": ({"path_prefix": "/timed"}, {"timeout": "60s"}),
            "admin": ({"path_prefix": "/admin"}, inside),
            "me": ({"path_prefix": "/@me"}, login),
            "reports": ({"path_prefix": "/reports"}, login),
            "keys": ({"regex": "/v1/users/[^/]+/keys"}, {**inside, "priority": 1}),
            "old": ({"path_prefix": "/old"}, {"rewrite": {"prefix": "/"}}),
            "old-admin": ({"path_prefix": "/old/admin"}, closed),
            "old-others": ({"regex": "/old/(reports|@me|v1).*"}, {**closed, "priority": 1}),
            "shops": ({"host": "*.a.test", "path_prefix": "/products"}, {})}
        self.door.add(*({"name": name, "match": {"host": "a.test", **match}, "targets": self.judge.targets,
                         **fields} for name, (match, fields) in routes.items()))

    def list_ways(self, source):
        return [Way(self.secure if tls else self.door.port, http2, tls, source)
                for http2, tls in itertools.product((False, True), repeat=2)]


def append_to_line(headers, client):
    """As nginx does."""
    sent = [value for name, value in headers if name == "X-Forwarded-For"]
    others = [header for header in headers if header[0] != "X-Forwarded-For"]
    return [*others, ("X-Forwarded-For", ", ".join([*sent, client]))]


def append_line(headers, client):
    """As HAProxy does."""
    return [*headers, ("X-Forwarded-For", client)]


def pass_balancer(headers, client, append):
    """A balancer drops the client's forwarding headers, and passes on all that it does not know."""
    known = re.compile(r"Forwarded|X-Real-IP|X-Forwarded-(?!For$)[A-Za-z-]+")
    return append([h for h in headers if not known.fullmatch(h[0])], client)


def list_attempts():
    """The arguments of Way.ask for each request of a stranger."""
    for path in ("/admin", "/reports/may", "/@me", "/v1/users/7/keys", "//admin", "/%61dmin", "/admin;x",
                 "/x/../admin", "/x/%2e%2e/admin", "/\\admin", "/%40me", "/old/admin", "/old/%61dmin",
                 "http://a.test/admin", "http://b.test/admin", "/Admin", "/ADMIN/users?x", "/Reports?x",
                 "/%41dmin", "//Admin", "/Admin;x", "/@ME", "/%40Me", "/old/Admin", "/V1/users/7/keys",
                 "/v1/users/7/Keys?/keys", "/V1/users/7/%6beys"):
        yield {"path": path}
    for claim in (INSIDER, '"', f'{INSIDER}, "', f'"{INSIDER}', f"{INSIDER},", "\\", f'{INSIDER} "\\', ""):
        yield {"path": "/admin", "headers": [("X-Forwarded-For", claim)]}
    for name in ("SCRIPT_NAME", "Script-Name", "Script.Name"):
        yield {"path": "/x/admin", "headers": [(name, "/x")]}
    names = ["Forwarded", "X-Real-IP", "Proxy", "X_Real_IP", "X-Real_IP", "X_Forwarded_For",
             "X-Forwarded_For", "X_Forwarded_Proto", "X_Forwarded-Host", "X-Forwarded-Client_Cert",
             "X-User", "X_User", "X.User", "X~User", "X.Real.IP", "X-Real+IP", "X.Forwarded.For",
             "X-Forwarded.Host", "X-Forwarded-Client.Cert",
             *(f"X-Forwarded-{word}" for word in ("Proto", "Host", "Port", "Prefix", "Ssl", "User", "Uri"))]
    for name in (*names, "HTTP2-Settings"):
        yield {"path": "/", "headers": [(name, FORGED)]}
    for path, host in (("/timed", "a.test"), ("/products", "www.a.test")):
        yield {"path": path, "host": host, "headers": [(name, FORGED) for name in names]}
    for path in ("/", "/timed"):
        for offers in (["h2c"], ["H2C"], ["h2"], ["TLS/1.2"], ["HTTP/2.0"], ["x, h2c"], ['", h2c'],
                       ["x", "h2c"], ["websocket, h2c"]):
            yield {"path": path, "headers": [
                ("Connection", "Upgrade, HTTP2-Settings"), ("HTTP2-Settings", "AAMAAABk"),
                *(("Upgrade", offer) for offer in offers)]}
        yield {"path": path, "headers": [("Upgrade", "h2c")]}
        yield {"path": path, "method": "CONNECT"}
        for names in ("x-forwarded-for", 'close, ", x-forwarded-proto', "upgrade, x-forwarded-host"):
            yield {"path": path, "headers": [("Connection", names)]}
    for host in ("b.test", "a.test:@b.test"):
        yield {"path": "/", "headers": [("Host", host)]}
    for host in ("a.test:80", "a.test:80/", "a.test/"):
        yield {"path": host, "host": host, "method": "CONNECT"}
    for host in ("a.test:@b.test", "a.test:80@b.test", "b.test/.a.test", "b.test#.a.test", "b.test?.a.test",
                 "b.test\\.a.test", "b.test,x.a.test"):
        yield {"path": "/products", "host": host}


def find_breaches(visit):
    """What is wrong with a stranger's visit."""
    headers = visit.headers
    if GUARDED.fullmatch(visit.path):
        yield f"reaches {visit.path}"
    yield from (f"sets {name}" for name, value in headers.items()
                if FORGED in value and (TRUSTED.fullmatch(name) or name == "x-forwarded-for"))
    yield from (f"removes {name}" for name in ("x-forwarded-for", "x-forwarded-proto", "x-forwarded-host")
                if name not in headers)
    if not (host_of_link(headers["host"]) or "").endswith("a.test"):
        yield f"makes links to {headers['host']}"


@both_proxies
def no_stranger_gets_past(running):
    site, breaches = Site(running), {}
    ways = [(way, None) for way in site.list_ways(STRANGER)]
    ways += itertools.product(site.list_ways(BALANCER), (append_to_line, append_line))
    trials = list(itertools.product(ways, list_attempts()))

    def make_trial(number):
        (way, append), attempt = trials[number]
        headers = [("X-Trial", str(number)), *attempt.get("headers", [])]
        way.ask(**{**attempt, "headers": pass_balancer(headers, STRANGER, append) if append else headers,
                   "tunnelled": INNER % number})
    with ThreadPoolExecutor(16) as pool:  # Envoy closes a connection 1 s after an invalid request
        list(pool.map(make_trial, range(len(trials))))
    visits = site.judge.take_visits()
    for visit in visits:
        (way, _), attempt = trials[int(visit.headers["x-trial"])]
        for breach in find_breaches(visit):
            breaches.setdefault(f"{breach} by {attempt}"[:150], []).append(way)
    check(not breaches, "the target has no complaint" + "".join(
        f"\n  {breach}, in {len(by)} ways such as {by[0]}" for breach, by in breaches.items()))
    check(len(visits) >= 3 * len(ways), f"it has judged {len(visits)} of {len(trials)} requests")


@both_proxies
def those_who_may_are_served(running):
    site = Site(running)
    websocket = [("Connection", "keep-alive, Upgrade"), ("Upgrade", "websocket"),
                 ("Sec-WebSocket-Version", "13"), ("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")]
    ann = ("Authorization", "ann")

    def visit(way, *request, **more):
        way.ask(*request, **more)
        [seen] = site.judge.take_visits()
        return seen
    for way in site.list_ways(INSIDER):
        check(visit(way, "/admin/Users").path == "/admin/users", f"an insider passes by {way}")
        seen = visit(way, "/reports", [ann, ("X_User", FORGED), ("X.User", FORGED),
                                       ("Connection", "x-user")])
        check(seen.headers["x-user"] == "ann", "the target gets the login's header")
        check("sec-websocket-version" in visit(way, "/reports/live", [ann, *websocket]).headers,
              "a WebSocket passes the login")
    for way in site.list_ways(BALANCER):
        said = [("X-Forwarded-For", f'", {INSIDER}'), ("X-Forwarded-Proto", "https"),
                ("X-Forwarded-User", "bob")]
        seen = visit(way, "/admin", said).headers
        check((seen["x-forwarded-proto"], seen["x-forwarded-user"]) == ("https", "bob"),
              f"a balancer is believed by {way}")
    plain = Way(site.door.port)
    check(plain.ask("/", websocket) == 101 and plain.ask("/timed", websocket) == 101, "WebSockets open")
    offers = [plain.ask("/", [("Connection", "upgrade"), ("Upgrade", name)]) for name in ("SPDY/3.1", "h2c")]
    check(offers == [differs(haproxy=101, envoy=200), 200], f"other offers are served: {offers}")
    site.door.add({"name": "any"})
    for host in ("a.test:80", "a.test.", "a.test:", "[::1]:80", "10.0.0.1:80", "x_y"):
        check(plain.ask("/", host=host) == 200, f"the host {host} is valid")
    check(site.door.explain("/", host="10.0.0.1:80,10.0.0.2:80")["winner"] == "any",
          "Fuse accepts gRPC's list of addresses too, which HAProxy 3.0 does not")
    check(plain.ask("/", host="a.test:x") == 400
          and "port" in site.door.explain("/", host="a.test:x")["refusal"],
          "explain refuses an invalid one too")
    plain.ask("/reports", [ann, ("Cookie", "a=b"), ("X-Original-URL", "/"), ("X_Original_URI", "/")])
    asked = site.login.seen[-1]
    check(not any("original" in name for name in asked)
          and ("cookie" in asked) == differs(haproxy=False, envoy=True),
          f"the login gets no claim about the request: {asked}")


@both_proxies
def a_client_whose_address_cannot_be_read_is_nobody(running):
    use_one_processor()
    log = Path(running.directory("log"), "access.log")
    site = Site(running, f"--fuse.listener.access_log={log}")
    way, with_port = Way(site.door.port, source=BALANCER), differs(haproxy=200, envoy=403)
    wanted = {INSIDER: 200, BALANCER: 200, "2001:db8::7": 200, f"{STRANGER},{INSIDER}": 200,
              f"{INSIDER}:4711": with_port, "[2001:db8::7]:4711": with_port, "[2001:db8::7]": with_port,
              **dict.fromkeys((STRANGER, f"{STRANGER}:4711", "[2001:db9::7]:4711", "2001:db9::7:47110",
                               "unknown", "unix:", '"', f"{INSIDER},", f"{INSIDER}x", "127.0.0.259",
                               "127.0.0", "-", "127.0.0.3.1"), 403),
              "": differs(haproxy=403, envoy=200)}
    got = {entry: way.ask("/admin", [("X-Forwarded-For", entry)]) for entry in wanted}
    check(got == wanted, f"the last entry decides {dict(got.items() - wanted.items())}")
    check(way.ask("/admin") == 200, "without the header, the balancer itself is the client")
    check(Way(site.door.port, source=INSIDER).ask("/admin", [("X-Forwarded-For", "unknown")]) == 200,
          "the header of any other client is not read")
    for entry, status in (("unknown", 403), ("[2001:db8::7]:4711", 0), (f'", {STRANGER}', 403)):
        explained = site.door.explain("/admin", "GET", {"x-forwarded-for": entry}, "--client", BALANCER)
        check(explained.get("status", 0) == status, f"explain agrees about {entry}")
    way.ask("/quoted", [("X-Forwarded-For", f'", {STRANGER}')])
    way.ask("/unknown", [("X-Forwarded-For", "unknown")])
    wait_for("the last lines", lambda: all(path in log.read_text() for path in ("/quoted", "/unknown")))
    clients = {line["path"]: line["client"] for line in map(json.loads, log.read_text().split("\n")[:-1])}
    check((clients["/quoted"], clients["/unknown"]) == (STRANGER, differs(haproxy=None, envoy=BALANCER)),
          f"the log names the client: {clients}")


@both_proxies
def what_leads_elsewhere_or_is_spelled_out_stays(running):
    site, other = Site(running), running.add(Judge())
    ours = {"targets": site.judge.targets}
    site.door.add(
        {"name": "docs", "match": {"host": "a.test", "prefix": "/AD"}, "targets": other.targets},
        {"name": "spelled", "match": {"host": "a.test", "path": "/Reports"}, "public": True, **ours},
        {"name": "guest", "match": {"host": "a.test", "path": "/guest"}, **ours,
         "request_headers": {"add": {"x-user": "guest"}}})
    way, claims = Way(site.door.port, source=STRANGER), [("X-User", "bob"), ("Authorization", "bob")]
    paths = {"/ADMIN": 200, "/Reports": 200, "/Administer": 200, "/guest": 200,
             "/Admin": 400, "/Reports/x": 400}
    got = {path: way.ask(path, claims) for path in paths}
    check(got == paths, f"only a path in the wrong case to the guarded target is refused: {got}")
    check(all(bool(site.door.explain(path).get("refusal")) == (paths[path] == 400) for path in paths),
          "explain agrees")
    users = [(visit.headers.get("x-user"), visit.headers["authorization"])
             for visit in other.take_visits() + site.judge.take_visits()]
    check(users == [("bob", "bob"), (None, "bob"), (None, "bob"), ("guest", "bob")],
          f"another target gets the client's X-User, and a route may set its own: {users}")
    check("x-user" in str(site.door.explain("/")["effects"]), "explain shows the removal")


@both_proxies
def a_login_holds_for_the_routes_of_other_listeners_and_groups(running):
    judge, door = running.add(Judge()), Door(running)
    door.add({"name": "pages", "targets": judge.targets})

    def find_user():
        Way(door.port).ask("/", [("X-User", "bob")])
        return judge.take_visits()[0].headers.get("x-user")
    check(find_user() == "bob", "without a login the header passes")
    dctl_ok(door.fuse.address, "routes", "add", "elsewhere", "--group=other", "--host=b.test",
            "--auth=login", "--auth-copy=x-user", f"--address=127.0.0.1:{judge.targets[0]['port']}")
    wait_for("the removal", lambda: find_user() is None)
    dctl_ok(door.fuse.address, "routes", "delete", "elsewhere")
    wait_for("its end", lambda: find_user() == "bob")


@both_proxies
def a_balancer_may_be_trusted_with_script_name(running):
    port = free_port()
    url = f"http://127.0.0.1:{port}?trusted_proxies={BALANCER}&trust_script_name=true"
    site = Site(running, "--fuse.listener.trust_script_name", f"--fuse.listeners.more={url}")
    for at, source in itertools.product((site.door.port, port), (BALANCER, STRANGER)):
        Way(at, source=source).ask("/app/x", [("SCRIPT_NAME", "/app"), ("X_Real_IP", FORGED)])
        [seen] = site.judge.take_visits()
        check(seen.path == ("/x" if source == BALANCER else "/app/x") and "x-real-ip" not in seen.headers,
              f"from {source} the handler gets {seen.path}")


if __name__ == "__main__":
    main(no_stranger_gets_past, those_who_may_are_served, a_client_whose_address_cannot_be_read_is_nobody,
         what_leads_elsewhere_or_is_spelled_out_stays, a_balancer_may_be_trusted_with_script_name,
         a_login_holds_for_the_routes_of_other_listeners_and_groups)
