"""Processes registered by hand: what Blueprint knows of them is what the test reports."""
import queue
import secrets

from e2e import Client, client, dctl, processes, sd_pb, wait_for

SD = Client.SD
STARTING, RUNNING = 1, 3
HEALTHY, UNHEALTHY = 1, 2


def initialize(c, name="unit"):
    request = sd_pb.InitializeRequest(name=name, nonce=secrets.token_hex(16))
    return c.unary(f"{SD}/Initialize", request, sd_pb.InitializeResponse).process_identity


def bearer(token):
    return (("authorization", f"Bearer {token}"),)


def finalize(c, pid, token=None):
    return c.unary(f"{SD}/Finalize", sd_pb.FinalizeRequest(pid=pid), sd_pb.FinalizeResponse,
                   metadata=bearer(token) if token else None)


def stop_in_order(service, blueprint):
    """A service that stops waits only briefly for Blueprint. If it has not left, it gets another try."""
    def pids():
        with client(blueprint) as c:
            return [p.pid for p in c.processes(all="all").values() if p.ip_address == service.address]

    def left():
        wait_for("its registration", pids)
        service.stop()
        remaining = pids()
        for pid in remaining:
            dctl(blueprint, "services", "remove", pid)
        if remaining:
            service.start()
        return not remaining
    wait_for(f"an orderly stop of {service.name}", left, 60)


class Session:
    """A Synchronize stream that reports when it is told to. Reported fields stay."""

    def __init__(self, registry, identity, address=None):
        self.registry, self.pid, self.token = registry, identity.pid, identity.token.jwt
        self.fields = {"running_state": RUNNING, "health_state": HEALTHY, "process_kind": 1,
                       "advertise_address": address or processes.held_address()}
        self.reports = queue.Queue()
        self.stream = registry.bidi(f"{SD}/Synchronize", iter(self.reports.get, None), sd_pb.ClusterDetails)

    def report(self, **fields):
        self.fields.update(fields)
        self.reports.put(sd_pb.ClientDetails(pid=self.pid, token=self.token, **self.fields))
        return next(self.stream)

    def end(self):
        self.reports.put(None)
        self.stream.cancel()


class Registered(Session):
    """A process that is running and healthy at `address` until it reports otherwise."""

    def __init__(self, registry, name, address=None, **fields):
        super().__init__(registry, initialize(registry, name), address)
        self.report(**fields)

    def healthy(self, healthy):
        self.report(health_state=HEALTHY if healthy else UNHEALTHY)

    def leave(self):
        finalize(self.registry, self.pid, self.token)
        self.reports.put(None)
