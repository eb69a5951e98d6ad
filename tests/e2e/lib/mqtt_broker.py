"""Debian's Mosquitto with the settings of the guide, and the flags of a Catalyst that bridges it."""
import subprocess
from pathlib import Path

from catalysts import PATIENCE
from e2e import processes, wait_for


class Mosquitto:
    def __init__(self, running, more="", anonymous=True):
        self.running, self.folder = running, Path(running.directory("mosquitto"))
        self.port = processes.free_port()
        guide = Path(processes.SOURCE, "docs/guide/mqtt.md").read_text("utf-8")
        (self.folder / "conf").write_text(
            "allow_anonymous true\n" * anonymous + f"user root\npersistence_location {self.folder}/\n"
            f"{guide.split('```')[1]}listener {self.port} 127.0.0.1\n{more}")
        self.flags = [f"--catalyst.mqtt.url=mqtt://127.0.0.1:{self.port}", "--catalyst.mqtt.stream=readings",
                      "--catalyst.mqtt.publish=cmd/#", "--catalyst.mqtt.subscribe=sensors/#"]
        self.start()

    def start(self):
        (self.folder / "log").unlink(missing_ok=True)
        self.server = self.running.add(processes.Server(["/usr/sbin/mosquitto", "-c", f"{self.folder}/conf"],
                                                        log=f"{self.folder}/log"))
        wait_for("Mosquitto", lambda: " running" in self.server.tail(100))

    def client(self, program, topic, *words, data=None):
        return subprocess.run([f"mosquitto_{program}", "-h", "127.0.0.1", "-p", str(self.port), "-q", "1",
                               "-t", topic, *words], input=data, stdout=subprocess.PIPE, timeout=PATIENCE,
                              check=True).stdout


def counted(node, *outcomes):
    return sum(node.metric(f'catalyst_mqtt_messages_total{{outcome="{one}"}}') or 0 for one in outcomes)


def says(node, text):
    wait_for(text, lambda: text.encode() in processes.http(node.url("/readyz"))[2], PATIENCE, 0.1)


def connected(node):
    wait_for("the bridge", lambda: node.metric("catalyst_mqtt_connected"), PATIENCE, 0.05)
