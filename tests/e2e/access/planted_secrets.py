#!/usr/bin/python3
"""Plants a value wherever the platform keeps a secret or a neighbour's data, and looks for these values
as every lesser caller: in the answers of all methods and HTTP routes, in the admin pages and in the logs.

The methods come from reflection. rights.txt has what each caller gets from each of them. After an
intended change, run this test with DRAFT_WRITE_RIGHTS=1, and review the difference.

Without certificates the platform's rights belong to tokens, so a second test tries those that it sends."""
import base64
import json
import os
import re
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from certified import (CertifiedPlatform, Deployed, admin_page, insertion, push_source, query_of,
                       reaction_to)
from draco import Hub
from drasi import Rest, room, with_rooms
from e2e import Client, Failed, check, client, grpc, main, note, processes, wait_for
from guarded import OUTSIDE, SD, Caller, Platform
from registered import Registered
from sweep import (ANSWERS, REFUSED, Connection, Contracts, as_json, call_by_grpc, outcome_of, requests_of)
from web_console import Browser

TABLE = Path(__file__).with_name("rights.txt")
CALLERS = {
    "stranger": "a certificate without a role",
    "service": "a registered service with the rights that `isolate` gives it",
    "borrower": "that service, with the headers of the calls that the platform has made to it",
    "proxy": "a caller that may read routes and find services, as xDS demands",
    "viewer": "the role viewer",
    "console": "the role viewer, through the console",
}
DATA = {"a record", "an event", "a query's row"}  # of a neighbour
# Fuse warns whoever puts a credential into a route. A proxy needs the key of the port that it serves.
ALLOWED = {"viewer": DATA | {"a route's header"}, "console": DATA | {"a route's header"},
           "proxy": {"a route's header", "the entry port's key"}}
# These finds show that the search works.
EXPECTED = {("viewer", "a record"), ("viewer", "an event"), ("console", "a query's row"),
            ("proxy", "the entry port's key")}
KINDS = ["Source", "ContinuousQuery", "Reaction",
         "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
         "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"]
NAMING_FIELDS = ("name", "stream", "group", "key", "query", "source", "extension", "host", "id", "audience")
EVENT = {"id": "1", "source": "/s", "specVersion": "1.0", "type": "t"}
# What some methods demand of a request before they look at the caller's rights.
SAMPLES = {
    "KeyValueService/Query": {"operation": "SELECT", "isAll": True},
    "ServiceDiscoveryService/Initialize": {"name": "planted", "nonce": "0123456789abcdef"},
    "Consumer/Consume": {"message": {"attributes": {"stream": {"ceString": "planted"},
                                                    "start": {"ceString": "earliest"}}}},
    "Producer/Produce": {"message": EVENT},
    "EventService/Publish": {"batch": {"events": [EVENT]}},
    "EventService/PublishStream": {"batch": {"events": [EVENT]}},
    "AgentService/Take": {"agent": "a", "extensions": ["planted"]},
    "AgentService/Beat": {"agent": "a"},
    "RoutingService/Explain": {"path": "/"},
    **dict.fromkeys(("SecretDiscoveryService/FetchSecrets", "SecretDiscoveryService/StreamSecrets",
                     "AggregatedDiscoveryService/StreamAggregatedResources"), {"resourceNames": ["machine"]}),
}
READS = 1  # NO_SIDE_EFFECTS
ROUTE_ENDS = ("", "/planted", "/planted/events", "/reactions/planted", "/continuousQueries/planted/results")


class Secrets(dict):
    """From a description to a text that must not be found."""
    entry_key = b""

    def plant(self, name):
        self[name] = "s" + os.urandom(12).hex()
        return self[name]

    def plant_url(self, name, user=True, host="127.0.0.1"):
        login = f"u:{self.plant(f'the password of {name}')}@" if user else ""
        address = processes.held_address().replace("127.0.0.1", host)
        return (f"http://{login}{address}/{self.plant(f'the path of {name}')}"
                f"?code={self.plant(f'the query of {name}')}")

    def note_key(self, name, path):
        self[name] = Path(path).read_text(encoding="ascii").splitlines()[2]

    def found_in(self, data):
        """Also in Base64, at any offset."""
        def forms(text):
            return [text, *(base64.b64encode(b"." * shift + text)[4:-4] for shift in range(3))]

        def has(text, within):
            return any(form in within for form in forms(text.encode()))
        found = {name for name, text in self.items() if has(text, data)}
        # Fuse makes ACME's keys itself, so only their form is known.
        is_other_key = has("PRIVATE KEY-----", data.replace(self.entry_key, b""))
        return found | ({"another private key"} if is_other_key else set())


# --- the platform ---------------------------------------------------------------------------------

def start_platform(running, secrets):
    p = CertifiedPlatform(running)
    (p.folder / "store").mkdir()
    (p.folder / "store/planted").write_text(secrets.plant("a value of the secret store"), encoding="ascii")
    store = f"--secrets.files.url=file://{p.folder}/store"
    catalyst, sites = processes.free_ports(2)
    p.start("blueprint", store, f"--brokers.catalyst.url=https://127.0.0.1:{catalyst}",
            "--blueprint.registry.ttl=10m")
    p.start("catalyst", store, f"--catalyst.devices.port={processes.free_port()}",
            f"--catalyst.sites.port={sites}", f"--catalyst.sites.public=127.0.0.1:{sites}",
            "--catalyst.push.unvalidated-hosts=127.0.0.1", ports={"rpc": catalyst})
    p.start("fuse", store, f"--fuse.listener.port={processes.free_port()}",
            *(f"--fuse.secrets.{name}={','.join(p.files(owner))}"
              for name, owner in (("planted", "entry"), ("machine", "machine"))),
            f"--fuse.listeners.web=https://127.0.0.1:{processes.free_port()}?secret=planted,machine",
            "--fuse.haproxy.enabled", "--fuse.haproxy.stop", f"--fuse.haproxy.directory={p.folder}/haproxy",
            "--fuse.acme.email=ops@example.test",
            f"--fuse.acme.directory=https://{processes.held_address()}/directory")
    p.start("draco", store)
    p.start("drasi", store, "--drasi.plain-passwords")
    p.start("console", store)
    for words in ("role grant proxy read routes *", "role grant proxy find services *",
                  "bind proxy cert:proxy", "bind viewer cert:viewer", "enable"):
        p.dctl("access", *words.split())
    p.isolate("orders")
    return p


def plant_keys(p, secrets):
    secrets.entry_key = Path(p.files("entry")[1]).read_bytes().strip()
    secrets.note_key("the machine's key", p.files("machine")[1])
    secrets.note_key("the entry port's key", p.files("entry")[1])
    secrets.note_key("the authority's key", p.authority.key)
    p.dctl("call", "CertificateService/SetAuthority", "-d", json.dumps(
        {"certificate": Path(p.authority.ca).read_text(encoding="ascii"),
         "key": Path(p.authority.key).read_text(encoding="ascii")}))
    secrets["an access token"] = p.dctl("access", "token", "create", "planted").out.strip()
    p.dctl("routes", "add", "site", "--host", "planted.test", "--respond", "200", "--certificate=auto")
    wait_for("ACME's account", lambda: "fuse_acme/account" in p.dctl(
        "kv", "list", "--keys", "--type", "draft.fuse.Acme").out)
    for name, service in p.services.items():
        for path in Path(service.data).rglob("*"):
            found = re.search("secret|key", path.name) and path.is_file() and re.search(
                rb"[0-9a-f]{64}", path.read_bytes())
            if found:
                secrets[f"the file {path.name} of {name}"] = found[0].decode()


def plant_in_catalyst(p, secrets):
    """Returns a site that is linked."""
    p.dctl("streams", "create", "planted")
    for group, host in (("planted", "127.0.0.1"), ("unverified", "localhost")):  # each fails in its own way
        p.dctl("groups", "create", f"planted/{group}", "--push-secret", "planted",
               "--push", secrets.plant_url(f"the webhook {group}", host=host))
    p.dctl("events", "produce", "--stream", "planted", "-t", "t", json.dumps(secrets.plant("an event")))
    secrets["a device's key"] = re.search("[0-9a-f]{64}", p.dctl("devices", "add", "planted").out)[0]
    p.dctl("sites", "class", "set", "planted", "--up", "readings")
    text = p.dctl("sites", "add", "planted", "--class", "planted").out
    secrets["a site's key"] = re.search("[0-9a-f]{64}", text)[0]
    (p.folder / "site").write_text(text, encoding="utf-8")
    site = p.running.service("catalyst", [f"--catalyst.site.file={p.folder}/site"], name="site")
    wait_for("the site's link", lambda: p.dctl("sites", "show", "planted", "-o", "json").json()["connected"],
             60)
    return site


def plant_in_draco(p, secrets):
    """Returns the ids of an extension and of an execution."""
    profile = {"name": "default", "executionModel": "http-json/sync/v1", "extensionSettings": {
        "executionUrl": secrets.plant_url("an extension"), "key": secrets.plant("an extension's setting")}}
    path = p.folder / "extension.json"
    for name, inputs in (("planted", [{"name": "a"}]), ("failing", [])):
        path.write_text(json.dumps({"name": name, "versions": [
            {"version": "1.0", "inputObjects": inputs, "profiles": [profile]}]}), encoding="utf-8")
        p.dctl("extensions", "publish", "-f", str(path))
    p.dctl("executions", "create", "failing")
    wait_for("a failed call of the extension", lambda: "Failed" in p.dctl("executions", "list").out)
    secrets["an agent's token"] = p.dctl("agents", "token", "create", "--extension", "planted").out[-41:-1]
    execution = p.dctl("executions", "create", "planted", "-o", "json").json()
    secrets["an upload's signature"] = re.search(r"[?&]s=([\w-]+)", json.dumps(execution))[1]
    return execution["extensionId"], execution["executionId"]


def plant_in_drasi(p, secrets, operator):
    p.apply(push_source("planted"), query_of("planted", "planted"),
            reaction_to("planted", "planted", "Http", url=secrets.plant_url("a reaction", user=False),
                        token="planted"),
            reaction_to("planted", "to-orders", "Grpc", service="orders"))
    database = {"host": "127.0.0.1", "port": int(processes.held_address().split(":")[1]), "database": "d",
                "user": "u", "password": secrets.plant("a database's password"), "tables": ["t"]}
    answers = [operator.ask("PUT", "/v1/sources/database",
                            json.dumps({"kind": "PostgreSQL", "properties": database}),
                            {"content-type": "application/json"}),
               operator.post("/sources/planted/events", insertion(secrets.plant("a query's row")))]
    check([answer.status for answer in answers] == [200, 200], "Drasi has its data")


def browser(p, service, name):
    return Browser(service.ports["http"], ca=p.authority.ca, certificate=p.files(name))


def collect_credentials(p, orders, secrets):
    """Makes the platform call the service. Returns the distinct sets of headers that may prove something."""
    operator = browser(p, p.console, "operator")
    operator.sign_in(operator.own("Invite", {"name": "ann", "role": "operator"}).json()["link"])
    secrets["an operator's cookie"] = operator.headers["cookie"][-40:]
    operator.call("orders", "any.Service/Any")
    operator.own("Overview")
    wait_for("the calls of Drasi and the console", lambda: all(
        any(part in method for method, _ in orders.calls) for part in ("draft.queries", "Reflection")), 60)
    return find_credentials(orders.calls)


def find_credentials(calls):
    harmless = re.compile("user-agent|traceparent|tracestate|draft-request-id|grpc-.*")
    return {tuple(header for header in headers if not harmless.fullmatch(header[0]))
            for _, headers in list(calls)} - {()}


# --- the search -----------------------------------------------------------------------------------

class Search:
    def __init__(self, p, identities):
        """An identity is (caller, name of the certificate, headers)."""
        self.p, self.identities, self.attempts = p, identities, defaultdict(list)
        self.contexts = {name: browser(p, p.console, name).context for _, name, _ in identities}
        self.console = Connection(self.contexts["viewer"], p.console.ports["http"], ())
        self.clients = []
        p.running.add(self)

    def call_methods(self, name, service, namings, kinds):
        contracts = Contracts(self.p.caller("operator"), service)
        channels = {certificate: Client(service.address, self.p.caller(certificate).credentials)
                    for certificate in self.contexts}
        self.clients += channels.values()
        # The methods that only read come first, before a wrongly admitted call can delete what is planted.
        for path, method in sorted(contracts.methods, key=lambda m: m[1].options.idempotency_level != READS):
            made = []
            for request in requests_of(contracts.request_type(method), namings, kinds,
                                       SAMPLES.get(path.split(".")[-1], {})):
                made += [(caller, call_by_grpc(channels[certificate].channel, headers, path, method, request))
                         for caller, certificate, headers in self.identities]
                if not method.client_streaming:
                    made.append(("console", self.console.call(
                        "POST", f"/call/{name}/{path}", json.dumps(as_json(request)).encode(),
                        method.server_streaming)))
            pause_end = time.monotonic() + 0.2  # so that the calls in flight overload nobody
            for caller, attempt in made:
                self.attempts[name, path, caller].append(attempt)
                if not method.server_streaming and not attempt.ended.wait(60):
                    raise Failed(f"{path} does not answer {caller}")
                if attempt.outcome != ANSWERS:
                    attempt.ended.wait(pause_end - time.monotonic())

    def call_routes(self, name, service):
        page = admin_page(service, "/metrics")[2].decode()
        routes = re.findall(r'^draft_rpc_server_seconds_count\{method="([A-Z]+) (/[^"]*)"', page, re.M)
        for caller, certificate, headers in self.identities:
            connection = Connection(self.contexts[certificate], service.ports["http"], headers)
            for verb, path in routes:
                self.attempts[name, f"{verb} {path}", caller] += [
                    connection.call(verb, path.rstrip("/") + end or "/", None if verb == "GET" else b"{}")
                    for end in ROUTE_ENDS]

    def table(self):
        """From (service, method) to the outcomes of all callers. "." = it cannot call such a method."""
        return {(name, path): [outcome_of(self.attempts[name, path, caller])
                               if (name, path, caller) in self.attempts else "." for caller in CALLERS]
                for name, path, _ in sorted(self.attempts)}

    def shown(self, secrets):
        """From (caller, secret) to the methods that have shown it."""
        places = defaultdict(set)
        for (name, path, caller), attempts in self.attempts.items():
            for secret in secrets.found_in(b"\n".join(attempt.data for attempt in attempts)):
                places[caller, secret].add(f"{name} {path}")
        return places

    def remove(self):
        for opened in self.clients:
            opened.close()


def read_table():
    rows = (line.split(None, len(CALLERS) + 1) for line in TABLE.read_text(encoding="utf-8").splitlines()
            if line and not line.startswith("#"))
    return {(row[-2], row[-1]): row[:-2] for row in rows}


def format_row(outcomes, *rest):
    return "".join(f"{cell:10}" for cell in (*outcomes, *rest[:-1])) + rest[-1]


def write_table(table):
    lines = ["# What each lesser caller gets under strict access rules, by planted_secrets.py.",
             "#", *(f"# {caller}: {text}" for caller, text in CALLERS.items()), "#",
             "# answers: some request gets an answer, which may be a filtered list, or report a failure",
             "# refused: none does, and some is refused for a lack of rights",
             "# -: all requests fail for another reason, such as a missing field",
             "# .: the console does not pass such calls on", "#",
             "#" + format_row(CALLERS, "at", "method").replace("  ", " ", 1),
             *(format_row(outcomes, *key) for key, outcomes in table.items())]
    TABLE.write_text("\n".join(lines) + "\n", encoding="utf-8")


def differences(table):
    """A new method that refuses every lesser caller needs no row."""
    known = read_table()
    return [f"- {format_row(known[key], *key)}" for key in known if table.get(key) != known[key]] + [
        f"+ {format_row(outcomes, *key)}" for key, outcomes in table.items()
        if outcomes != known.get(key) and (key in known or set(outcomes) - {REFUSED, "."})]


def find_leaks(p, site, search, secrets):
    shown = search.shown(secrets)
    for service in (*p.services.values(), site):
        for page in ("/", "/config", "/requests", "/metrics", "/readyz", "/openapi.json"):
            for secret in secrets.found_in(admin_page(service, page)[2]):
                shown["a local user", secret].add(f"{service.name} {page}")
        for secret in secrets.found_in(Path(service.log).read_bytes()):
            shown["the log", secret].add(service.name)
    return [f"{caller} has {secret}: {', '.join(sorted(places))}" for (caller, secret), places in
            sorted(shown.items()) if secret not in ALLOWED.get(caller, ())]


def no_lesser_caller_finds_a_planted_secret(running):
    secrets = Secrets()
    p = start_platform(running, secrets)
    orders = Deployed(p, "orders")
    plant_keys(p, secrets)
    p.dctl("kv", "set", "planted", secrets.plant("a record"))
    p.dctl("routes", "add", "planted", "--host", "planted", "--address", processes.held_address(),
           "--set-header", f"""authorization: Bearer {secrets.plant("a route's header")}""")
    site = plant_in_catalyst(p, secrets)
    extension, execution = plant_in_draco(p, secrets)
    plant_in_drasi(p, secrets, browser(p, p.drasi, "operator"))
    query, cookie = secrets.plant("a caller's query"), secrets.plant("a caller's cookie")
    for service in p.services.values():
        browser(p, service, "operator").ask("GET", f"/objects/x?s={query}", None, {"cookie": f"c={cookie}"})
    borrowed = collect_credentials(p, orders, secrets)

    search = Search(p, [("stranger", "stranger", ()), ("service", "app-orders", (orders.bearer,)),
                        *(("borrower", "app-orders", headers) for headers in borrowed),
                        ("proxy", "proxy", ()), ("viewer", "viewer", ())])
    named = dict.fromkeys(NAMING_FIELDS, "planted")
    namings = [named, {"name": "planted"}, {"stream": "blueprint", "id": extension},
               {"name": "database", "stream": "executions", "id": execution, "execution_id": execution}]
    records = re.findall(r'"(type\.googleapis\.com/[^"]+)"',
                         p.dctl("call", "HistoryService/Kinds", "-o", "json").out)
    for name, service in p.services.items():
        search.call_methods(name, service, namings, records if name == "blueprint" else KINDS)
        search.call_routes(name, service)
    p.dctl("events", "produce", "-t", "t", json.dumps(secrets["an event"]))  # for streams that began late
    note(f"{len(secrets)} secrets, {len(search.table())} methods and routes, "
         f"{sum(map(len, search.attempts.values()))} calls")

    if os.environ.get("DRAFT_WRITE_RIGHTS") == "1":
        processes.pause(5)  # for the first messages of streams
        write_table(search.table())
    end = time.monotonic() + 30
    wait_for("late answers", lambda: time.monotonic() > end or
             (not differences(search.table()) and EXPECTED <= set(search.shown(secrets))), 60)
    leaks = find_leaks(p, site, search, secrets)
    leaks += [f"the service has received {secret}" for secret in
              secrets.found_in(repr(orders.calls).encode())]
    changes = differences(search.table())
    for line in leaks + changes:
        note(line)
    check(not leaks, "no secret is shown")
    check(EXPECTED <= set(search.shown(secrets)), "callers find what they may see")
    check(not changes, f"every caller gets what {TABLE.name} says")


# --- without certificates -------------------------------------------------------------------------

class Recorder:
    """A service without TLS. It keeps the headers of all calls, and answers those that have a token."""
    failure = None  # the code of its answers

    def __init__(self):
        self.calls, self.server = [], grpc.server(ThreadPoolExecutor(2), [self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, details):
        self.calls.append((details.method, tuple(map(tuple, details.invocation_metadata))))
        has_token = "authorization" in dict(details.invocation_metadata)
        code = self.failure if has_token else grpc.StatusCode.UNAUTHENTICATED
        return grpc.unary_unary_rpc_method_handler(
            lambda _, context: context.abort(code, "the recorder fails") if code else b"")

    def remove(self):
        self.server.stop(0)


def read_claims(token):
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))


def collect_tokens(p, orders):
    """Makes Drasi and Draco call the service in each way. Returns the tokens that it has got."""
    path = Path(p.running.directory("drasi"), "resources.yaml")
    path.write_text("\n---\n".join(map(json.dumps, (
        push_source("s"), query_of("q", "s"), reaction_to("q", "by-name", "Grpc", service="orders"),
        reaction_to("q", "by-address", "Grpc", address=orders.address, protocol="drasi.v1"),
        reaction_to("q", "to-draco", "Draco", address=orders.address, extension="e")))), encoding="utf-8")
    p.dctl("queries", "apply", "-f", str(path))
    Browser(p.drasi.ports["http"]).post("/sources/s/events", insertion("1"))
    hub = Hub(p.draco)
    hub.create(hub.publish("adapted", {"executionModel": "orders/v1"}))
    hub.create(hub.publish("hooked", {"executionModel": "orders/v1"},
                           services=[{"name": f"{p.blueprint.address}/v1"}]))
    wait_for("the calls of Drasi and Draco", lambda: all(
        any(part in method and "authorization" in dict(headers) for method, headers in orders.calls)
        for part in ("draft.queries", "drasi.v1", "ExtensionService", "AdapterService", "ProviderService")),
        60)
    return {dict(headers)["authorization"][7:] for headers in find_credentials(orders.calls)
            if "authorization" in dict(headers)}


def find_gains(running, service, tokens):
    """The methods that refuse a stranger, and not the holder of one of these tokens."""
    local, gains = running.add(Caller()), []
    local.headers.clear()
    contracts = Contracts(local, service)
    channel = local.clients[service.address].channel

    def is_refused(path, method, request, *headers):
        attempt = call_by_grpc(channel, (OUTSIDE, *headers), path, method, request)
        end = time.monotonic() + (0.2 if method.server_streaming and not headers else 60)
        while attempt.outcome != ANSWERS and time.monotonic() < end and not attempt.ended.wait(0.01):
            pass
        attempt.cancel()
        return outcome_of([attempt]) == REFUSED
    for path, method in contracts.methods:
        request = requests_of(contracts.request_type(method), [dict.fromkeys(NAMING_FIELDS, "planted")],
                              KINDS, SAMPLES.get(path.split(".")[-1], {}))[:2][-1]
        if is_refused(path, method, request) and not all(
                is_refused(path, method, request, ("authorization", f"Bearer {token}")) for token in tokens):
            gains.append(f"{service.name} {path}")
    return gains


def a_service_accepts_the_tokens_that_are_for_it(p, token, spool):
    hub = Hub(p.draco)
    execution = hub.create(hub.publish("spooled", {"executionModel": "spool/v1", "attempts": 1}))
    wait_for("Draco's call", lambda: hub.get(execution).get("statusMessage", "").endswith(".json"), 60)
    own = p.running.add(Caller(token))

    def exchange(audience):
        return own.http(p.blueprint, "/draft.access.v1.AccessService/ExchangeToken",
                        json.dumps({"audience": audience}).encode(),
                        headers={"content-type": "application/json"})

    def stop_with(audience):
        return p.running.add(Caller(json.loads(exchange(audience)[2])["token"])).call(
            spool, "draft.extensions.v1.ExecutionAdapterService/Stop")
    check([exchange(text)[0] for text in ("", "a" * 255, "a" * 256)] == [400, 200, 400],
          "an audience has 1 to 255 bytes")
    answers = [stop_with(audience) for audience in ("spool", spool.address, "spoo")]
    check(all("'service:orders' has no right 'call'" in text for _, text in answers[:2]) and
          "only for calls to 'spoo'" in answers[2][1], f"a name or an address is the audience: {answers}")
    wait_for("a denial that such a token proves", lambda: any(
        d["caller"] == "service:orders" for d in p.ask("ListDenials").get("denials", [])), 60)


def a_service_cannot_use_the_tokens_that_the_platform_sends_to_it(running):
    p = Platform(running, "catalyst", "fuse", "draco", "drasi", flags=["--blueprint.registry.ttl=10m"],
                 of={"fuse": [f"--fuse.listener.port={processes.free_port()}"]})
    p.access("role", "grant", "spool", "register", "services", "spool")
    p.access("bind", "spool", "anyone")
    p.enable()
    spool = running.service("spool", [f"--service.entrypoint=http://{p.blueprint.address}",
                                      "--service.network.operator_loopback=never"])
    wait_for("the neighbour", lambda: spool.metric("chassis_access_rules_revision") and
             spool.metric("chassis_registry_registered"), 60)
    with client(p.blueprint.address) as registry:
        orders = running.add(Recorder())
        registered = Registered(registry, "orders", orders.address)
        namesake = Registered(registry, p.blueprint.address, orders.address)  # a name like an address
        tokens = collect_tokens(p, orders)
        namesake.end()
        check({read_claims(token)["name"] for token in tokens} == {"drasi", "draco"}, "both send tokens")
        gains = [gain for service in (spool, p.blueprint, *p.members)
                 for gain in find_gains(running, service, tokens)]
        check(not gains, f"no method accepts them: {gains}")
        codes = {running.add(Caller(token)).call(p.blueprint, f"{SD}/{method}", {
            "pid": read_claims(token)["sub"], **more})[0] for token in tokens
            for method, more in (("Finalize", {}),
                                 ("Report", {"token": token, "runningState": 3, "healthState": 1}))}
        check(codes == {"UNAUTHENTICATED"}, f"they neither end nor change a registration: {codes}")
        a_service_accepts_the_tokens_that_are_for_it(p, registered.token, spool)
        registered.end()


def a_process_that_is_not_registered_sends_no_token(running):
    folder, orders = Path(running.directory("drasi")), running.add(Recorder())
    (folder / "token").write_text("planted", encoding="ascii")
    drasi = running.add(processes.service("drasi", [
        f"--service.entrypoint=http://{processes.held_address()}", f"--service.token_file={folder}/token"]))
    web = Browser(drasi.spawn().listening().ports["http"])
    for plural, resource in (("sources", push_source("s")), ("continuousQueries", query_of("q", "s")),
                             ("reactions", reaction_to("q", "r", "Grpc", address=orders.address))):
        wait_for(plural, lambda path=f"/v1/{plural}/{resource['name']}", spec=resource["spec"]: web.ask(
            "PUT", path, json.dumps(spec), {"content-type": "application/json"}).status == 200)
    web.post("/sources/s/events", insertion("1"))
    wait_for("the reason", lambda: "Blueprint has given none: this process is not registered" in
             json.dumps(web.ask("GET", "/v1/reactions/r").json()), 60)
    check("planted" not in repr(orders.calls), "the service does not get the token of service.token_file")


def a_reaction_keeps_its_token_while_blueprint_is_down(running):
    p, orders = Platform(running, "drasi"), running.add(Recorder())
    api = with_rooms(Rest(p.drasi))
    api.reaction("r", "Grpc", ["warm"], address=orders.address)
    wait_for("a call with a token", lambda: find_credentials(orders.calls) and
             api.status("reactions", "r")["state"] == "Running", 60)
    p.blueprint.kill()
    orders.failure = grpc.StatusCode.INTERNAL
    api.push("rooms", room("a", 80))
    wait_for("the failure", lambda: api.status("reactions", "r")["error"], 60)
    orders.failure = grpc.StatusCode.UNAUTHENTICATED  # as when the token has expired
    wait_for("the reason", lambda: "has given no new one" in api.status("reactions", "r")["error"], 60)
    orders.failure = None
    wait_for("that it goes on", lambda: api.status("reactions", "r")["state"] == "Running", 60)


main(no_lesser_caller_finds_a_planted_secret, a_service_cannot_use_the_tokens_that_the_platform_sends_to_it,
     a_process_that_is_not_registered_sends_no_token, a_reaction_keeps_its_token_while_blueprint_is_down)
