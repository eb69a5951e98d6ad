"""A platform as dctl setup makes it: TLS on every port but the admin's, and a certificate for each caller."""
import json
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from certificates import Authority
from e2e import Failed, dctl_ok, grpc, processes, sd_pb, wait_for
from guarded import SD, Caller

NETWORK = "--service.network."


def admin_page(service, path):
    return processes.http(f"http://127.0.0.1:{service.ports['admin']}{path}", seconds=30)


class CertifiedPlatform:
    """The services are peers by the certificate `machine`. Nobody is an operator by being on this machine."""

    def __init__(self, running):
        self.running, self.folder = running, Path(running.directory("certified"))
        self.authority, self.issued, self.services = Authority(str(self.folder)), {}, {}

    def files(self, name):
        """(certificate, key)"""
        if name not in self.issued:
            self.issued[name] = self.authority.issue(name, "DNS:localhost", "IP:127.0.0.1")
        return self.issued[name]

    def start(self, program, *flags, certificate="machine", **options):
        """Blueprint comes first."""
        pem, key = self.files(certificate)
        network = [f"tls.ca={self.authority.ca}", f"tls.certificate={pem}", f"tls.key={key}",
                   "tls.client_required=true", "operator_loopback=never", "operators=operator",
                   "peers=machine"]
        entry = [f"--service.entrypoint=https://{self.blueprint.address}"] if self.services else []
        service = self.running.add(processes.service(
            program, [*(NETWORK + flag for flag in network), *entry, *flags], **options)).spawn()
        self.services[program] = service
        setattr(self, program, service)
        wait_for(program, lambda: admin_page(service.listening(), "/readyz")[0] == 200 and
                 (not entry or service.metric("chassis_registry_registered", "admin")), 60)
        return service

    def credentials(self, name):
        pem, key = self.files(name)
        return ["--ca", self.authority.ca, "--cert", pem, "--key", key]

    def dctl(self, *words):
        return dctl_ok(None, *self.credentials("operator"), *words,
                       env={"DRAFT_ENDPOINT": self.blueprint.address})

    def access(self, *words):
        """Returns when every service has the new rules."""
        done = self.dctl("access", *words)
        self.settle()
        return done

    def settle(self):
        answer = self.dctl("call", "AccessService/GetRules", "-o", "json").json()
        if answer["rules"].get("mode") == "MODE_ON":
            wait_for("the rules", lambda: all(
                service.metric("chassis_access_rules_revision", "admin") == int(answer["revision"])
                for service in self.services.values() if service is not self.blueprint), 60)

    def isolate(self, name):
        """Grants what a deployment with `isolate` does."""
        rights = {"SERVICES": ("REGISTER FIND CALL EXPOSE", [name]),
                  "RECORDS": ("READ WRITE", [name, f"{name}/*"]),
                  "STREAMS": ("PRODUCE CONSUME MANAGE", [name, f"{name}.*"])}
        grant = [{"role": name, "right": f"{verb}_{resource}", "pattern": pattern}
                 for resource, (verbs, patterns) in rights.items()
                 for verb in verbs.split() for pattern in patterns]
        bind = [{"role": name, "caller": f"cert:app-{name}"}]
        self.dctl("call", "AccessService/ChangeRules", "-d", json.dumps({"grant": grant, "bind": bind}))
        self.settle()

    def caller(self, name, *headers):
        pem, key = self.files(name)
        made = self.running.add(Caller(None, grpc.ssl_channel_credentials(
            *(Path(path).read_bytes() for path in (self.authority.ca, key, pem)))))
        made.headers = list(headers)
        return made

    def apply(self, *resources):
        path = self.folder / "resources.yaml"
        path.write_text("\n---\n".join(map(json.dumps, resources)), encoding="utf-8")
        self.dctl("queries", "apply", "-f", str(path))


class Deployed:
    """A registered service with the certificate app-NAME. It answers every call with an empty message,
    and keeps the headers."""

    def __init__(self, platform, name):
        self.platform, self.calls = platform, []
        pem, key = (Path(path).read_bytes() for path in platform.files(f"app-{name}"))
        self.server = grpc.server(ThreadPoolExecutor(2), [self])
        port = self.server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, pem)]))
        self.server.start()
        platform.running.add(self)
        self.caller = platform.caller(f"app-{name}")
        identity = sd_pb.InitializeResponse.FromString(
            self.ask("Initialize", {"name": name, "nonce": os.urandom(12).hex()})).process_identity
        self.pid, self.bearer = identity.pid, ("authorization", f"Bearer {identity.token.jwt}")
        self.ask("Report", {"pid": self.pid, "token": identity.token.jwt, "runningState": 3, "healthState": 1,
                            "processKind": 1, "advertiseAddress": f"127.0.0.1:{port}",
                            "metadata": [{"key": "draft.tls_name", "value": f"app-{name}"},
                                         {"key": "draft.rpc_services", "value": "any.Service"}]})
        self.caller.headers.append(self.bearer)

    def ask(self, method, request):
        code, answer = self.caller.call(self.platform.blueprint, f"{SD}/{method}", request)
        if code != "OK":
            raise Failed(f"{method}: {code} {answer}")
        return answer

    def service(self, details):
        """For gRPC's server."""
        self.calls.append((details.method, tuple(map(tuple, details.invocation_metadata))))
        return grpc.unary_unary_rpc_method_handler(lambda *_: b"")

    def remove(self):
        self.server.stop(0)


def push_source(name):
    return {"kind": "Source", "name": name, "spec": {"kind": "Push"}}


def query_of(name, source):
    return {"kind": "ContinuousQuery", "name": name,
            "spec": {"query": "MATCH (n:N) RETURN n.v AS v", "sources": {"subscriptions": [{"id": source}]}}}


def reaction_to(query, name, kind, **properties):
    return {"kind": "Reaction", "name": name,
            "spec": {"kind": kind, "queries": {query: ""}, "properties": properties}}


def insertion(value):
    """A change for the queries of query_of."""
    return {"operation": "insert",
            "element": {"type": "node", "id": value, "labels": ["N"], "properties": {"v": value}}}
