"""A real Kafka Connect with Debezium's connectors, on loopback."""
import json
import os
import re
import signal
from pathlib import Path

from brokers import installed
from e2e import Failed, processes, wait_for
from kafka_server import PATIENCE, java

REFERENCE = Path(os.environ["DRAFT_SOURCE"], "docs/reference/drasi-debezium.md")


def printed_connector(name):
    """The settings that the reference prints for all connectors, and those for this one."""
    common, *own = re.findall(r"```properties\n(.*?)```", REFERENCE.read_text(), re.S)
    text = common + next(block for block in own if f"name={name}\n" in block)
    return dict(line.split("=", 1) for line in text.splitlines())


def write_properties(path, settings):
    Path(path).write_text("".join(f"{k}={v}\n".replace("\\", "\\\\") for k, v in settings.items()))
    return path


class Connect:
    """A standalone worker. It has Kafka's defaults, so a connector's file must bring all that it needs."""

    def __init__(self, kafka):
        self.directory, self.port, self.server = processes.workdir("connect"), processes.free_port(), None
        self.worker = write_properties(f"{self.directory}/worker.properties", {
            "bootstrap.servers": kafka.url, "listeners": f"http://127.0.0.1:{self.port}",
            "plugin.path": installed("debezium", "mvn and java"), "plugin.discovery": "service_load",
            "offset.storage.file.filename": f"{self.directory}/offsets", "offset.flush.interval.ms": 1000,
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter"})

    def start(self, *connectors):
        files = [write_properties(f"{self.directory}/{c['name']}.properties", c) for c in connectors]
        self.server = processes.Server(
            java("org.apache.kafka.connect.cli.ConnectStandalone", self.worker, *files),
            log=f"{self.directory}/log")
        for connector in connectors:
            self.await_task(connector["name"])

    def call(self, method, path, body=None):
        status, _, answer = processes.http(
            f"http://127.0.0.1:{self.port}{path}", body and json.dumps(body).encode(),
            {"Content-Type": "application/json"}, PATIENCE, method)
        return status, answer

    def must(self, method, path, body=None):
        status, answer = self.call(method, path, body)
        if not 200 <= status < 300:
            raise Failed(f"Connect: {method} {path}: {status} {answer}")

    def await_task(self, name):
        def is_running():
            status, answer = self.call("GET", f"/connectors/{name}/status")
            tasks = json.loads(answer)["tasks"] if status == 200 else []
            if not self.server.alive() or any(task["state"] == "FAILED" for task in tasks):
                raise Failed(f"connector '{name}' has failed: {tasks!s:.3000}")
            return any(task["state"] == "RUNNING" for task in tasks)
        wait_for(f"connector '{name}'", is_running, PATIENCE, 0.5)

    def add(self, connector):
        self.must("PUT", f"/connectors/{connector['name']}/config", connector)
        self.await_task(connector["name"])

    def change_state(self, connector, verb, state):
        """`verb` is pause, stop or resume. A stopped connector has no task."""
        path = f"/connectors/{connector['name']}"
        self.must("PUT", f"{path}/{verb}")

        def has_state():
            status = json.loads(self.call("GET", f"{path}/status")[1])
            states = [part["state"] for part in (status["connector"], *status["tasks"])]
            return states == [state] * (1 if verb == "stop" else 2)
        wait_for(f"the state {state}", has_state, PATIENCE, 0.2)

    def delete(self, connector):
        self.must("DELETE", f"/connectors/{connector['name']}")

    def kill(self):
        if self.server:
            self.server.stop(signal.SIGKILL)

    def show_log(self):
        if self.server:
            print(f"--- connect\n{self.server.tail(30)}")

    def remove(self):
        self.kill()
        processes.rmtree(self.directory)
