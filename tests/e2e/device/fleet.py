"""A Catalyst with a port for devices, and a device that is scripted in Python."""
import http.client
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from e2e import Failed, dctl, generate, processes  # noqa: E402

pb, admin_pb = generate(f"{processes.SOURCE}/proto", "draft/device/v1/device.proto",
                        "draft/device/v1/admin.proto")

EXCHANGE = "/draft.device.v1.DeviceService/Exchange"
PLAIN = ["--catalyst.devices.tls=false", "--service.network.plaintext"]


class Site:
    def __init__(self, running, flags=PLAIN, blueprint=False, streams=True, **options):
        self.port = processes.free_port()
        flags = [f"--catalyst.devices.port={self.port}", "--catalyst.journal.segment-bytes=4MiB", *flags]
        if blueprint:
            self.blueprint = running.cluster(1).nodes[0]
            flags.append(f"--service.entrypoint=http://{self.blueprint.address}")
        self.catalyst = running.service("catalyst", flags, **options)
        if streams:  # without dedupe, which would hide a wrong mark
            self.ask("streams", "create", "readings", "--take", "source=/devices/>", "--dedupe", "0")
            self.ask("streams", "create", "commands")

    def ask(self, *words, **options):
        done = dctl((self.blueprint if words[0] == "kv" else self.catalyst).address, *words, **options)
        if done.code != 0:
            raise Failed(f"dctl {' '.join(words)}: {done.code} {done.err}")
        return done

    def add(self, name="d", *words):
        return self.ask("devices", "add", name, *words, "-o", "json").json()

    def device(self, name="d", *words):
        return Device(self.port, self.add(name, *words)["token"])

    def row(self, name="d"):
        return self.ask("devices", "list", name, "-o", "json").json()[0]

    def command(self, data, *words, name="d"):
        self.ask("events", "produce", "--stream", "commands", "--type", "lamp", "--subject", name,
                 *words, data)

    def events(self, stream="readings"):
        done = self.ask("events", "consume", stream, "--from", "earliest", "--until-end", "-o", "json")
        return [json.loads(line)["event"] for line in done.out.splitlines()]

    def sequences(self, stream="readings"):
        return [int(e["id"].split("-")[1]) for e in self.events(stream)]

    def metric(self, name):
        lines = processes.http(self.catalyst.url("/metrics"))[2].decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(name + " "))

    def crash(self):
        self.catalyst.kill()
        self.catalyst.start()


class Device:
    def __init__(self, port, token):
        self.port, self.token, self.connection = port, token, None

    def send(self, store=1, commands_max=4, **fields):
        self.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        request = pb.ExchangeRequest(store=store, commands_max=commands_max, **fields)
        self.connection.request("POST", EXCHANGE, request.SerializeToString(), {
            "Authorization": f"Bearer {self.token}", "Content-Type": "application/proto", "Host": "catalyst"})

    def receive(self):
        """The answer, or the status of a refusal."""
        answer = self.connection.getresponse()
        body = answer.read()
        self.connection.close()
        return pb.ExchangeResponse.FromString(body) if answer.status == 200 else answer.status

    def __call__(self, **fields):
        self.send(**fields)
        return self.receive()
