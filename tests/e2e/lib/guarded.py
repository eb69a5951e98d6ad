"""A platform with access rules, and callers that are no operators.

All runs on loopback, where callers are operators. So these callers say that they came through a proxy."""
import json
import queue
import threading

from e2e import PROTOS, Client, Failed, dctl_ok, generate, grpc, processes, wait_for
from google.protobuf import descriptor_pool, json_format, symbol_database

generate(f"{processes.SOURCE}/proto", *PROTOS)  # encode finds a method only in an imported module
OUTSIDE = ("x-forwarded-for", "192.0.2.1")
REFUSED = ("PERMISSION_DENIED", "UNAUTHENTICATED")
KV = "core.registry.key_value.v1.KeyValueService"
SD = "core.registry.service_discovery.v1.ServiceDiscoveryService"
EVENTS, STREAMS, GROUPS, DEAD = (f"draft.events.v1.{name}Service"
                                 for name in ("Event", "Stream", "Group", "DeadLetter"))
ACTORS = "core.message_broker.actors.v1"
NETWORKING, ROUTING = "core.control_plane.networking.v1.NetworkingService", "draft.routing.v1.RoutingService"
ADS = "envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"


def encode(method, request):
    """Bytes stay; a dict is the request as JSON."""
    if isinstance(request, bytes):
        return request
    service, name = method.split("/")
    described = descriptor_pool.Default().FindServiceByName(service).methods_by_name[name]
    message = symbol_database.Default().GetSymbol(described.input_type.full_name)()
    return json_format.ParseDict(request, message).SerializeToString()


class Stream:
    """A call of any kind. What comes back is collected as bytes."""

    def __init__(self, client, method, request, metadata, keep_open):
        self.requests, self.answers, self.ended = queue.Queue(), [], threading.Event()
        self.requests.put(encode(method, request))
        if not keep_open:
            self.requests.put(None)
        self.call = client.channel.stream_stream(f"/{method}")(iter(self.requests.get, None),
                                                               metadata=metadata, timeout=120)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        try:
            for answer in self.call:
                self.answers.append(answer)
        except grpc.RpcError:
            pass
        self.requests.put(None)
        self.ended.set()

    def end(self):
        """(code, text or all the answers)"""
        if not self.ended.wait(30):
            raise Failed("the call does not end")
        code = self.call.code().name
        return code, b"".join(self.answers) if code == "OK" else self.call.details()

    def until(self, part=b""):
        def came():
            ended = self.ended.is_set()
            if any(part in answer for answer in self.answers):
                return True
            if ended:
                raise Failed(f"the call has ended without {part!r}: {self.end()}")
            return False
        wait_for(f"an answer with {part!r}", came)
        return self

    def has(self, part):
        return any(part in answer for answer in self.answers)


class Caller:
    def __init__(self, token=None, credentials=None):
        self.headers = [OUTSIDE, *([("authorization", f"Bearer {token}")] if token else [])]
        self.credentials, self.clients = credentials, {}

    def open(self, service, method, request=b"", keep_open=False):
        if service.address not in self.clients:
            self.clients[service.address] = Client(service.address, self.credentials)
        return Stream(self.clients[service.address], method, request, self.headers, keep_open)

    def call(self, service, method, request=b""):
        return self.open(service, method, request).end()

    def http(self, service, path, body=None, method=None, headers=None):
        return processes.http(service.url(path), body, {**dict(self.headers), **(headers or {})}, 30, method)

    def remove(self):
        for client in self.clients.values():
            client.close()


def event(name, kind="t"):
    return {"id": name, "source": "/test", "specVersion": "1.0", "type": kind}


def batch(stream, name, kind="t"):
    return {"stream": stream, "batch": {"events": [event(name, kind)]}}


def route(name, host, **more):
    return {"route": {"name": name, "match": {"host": host, "prefix": f"/{name}"},
                      **(more or {"endpoint": {"host": "127.0.0.1", "port": 9}})}}


class Platform:
    def __init__(self, running, *programs, flags=(), of=None):
        """`flags` are Blueprint's; `of` has those of other programs."""
        self.running, self.rounds = running, 0
        port = processes.free_port()
        publishing = [f"--brokers.catalyst.url=http://127.0.0.1:{port}"] * ("catalyst" in programs)
        self.cluster = running.cluster(1, [*publishing, *flags])
        self.blueprint = self.cluster.nodes[0]
        self.members = [running.add(processes.service(
            program, [f"--service.entrypoint=http://{self.blueprint.address}",
                      *(of or {}).get(program, ())],
            ports={"rpc": port} if program == "catalyst" else None)).spawn() for program in programs]
        for program, member in zip(programs, self.members):
            setattr(self, program, member.listening().wait_ready())
        wait_for("the registrations",
                 lambda: all(m.metric("chassis_registry_registered") for m in self.members))

    def dctl(self, *words):
        return dctl_ok(None, *words, env={"DRAFT_ENDPOINT": self.blueprint.address})

    def access(self, *words):
        return self.dctl("access", *words)

    def enable(self, *options):
        self.access("enable", *options)
        mode = 1 if options else 2
        wait_for("the mode", lambda: all(m.metric("chassis_access_rules") == mode for m in self.members))
        self.settle()

    def settle(self):
        """Until every member has the present rules."""
        revision = self.rules()["revision"]
        wait_for("the rules", lambda: all(m.metric("chassis_access_rules_revision") == int(revision)
                                          for m in self.members))

    def ask(self, method, request=None):
        status, _, body = processes.http(self.blueprint.url(f"/draft.access.v1.AccessService/{method}"),
                                         json.dumps(request or {}).encode(),
                                         {"content-type": "application/json"}, 30)
        if status != 200:
            raise Failed(f"{method}: {status} {body}")
        return json.loads(body)

    def rules(self):
        return self.ask("GetRules")

    def caller(self, name, *permissions, role=None):
        """A token with a role of its own name. A permission is "READ_RECORDS orders/*"."""
        token = self.ask("CreateToken", {"name": name})["token"]
        self.ask("ChangeRules", {"bind": [{"role": role or name, "caller": f"token:{name}"}]})
        self.change(name, grant=permissions)
        return self.running.add(Caller(token))

    def change(self, role, **lists):
        self.ask("ChangeRules", {verb: [{"role": role, "right": p.split()[0], "pattern": p.split()[1]}
                                        for p in permissions] for verb, permissions in lists.items()})
        self.settle()
