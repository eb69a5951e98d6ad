"""librdkafka's mock cluster, in a process of its own."""
import subprocess

from e2e import Failed, processes


class Kafka:
    """Three brokers that know the topic of the stream `far`."""

    name = "kafka_mock"

    def __init__(self):
        self.process = subprocess.Popen([f"{processes.BIN}/kafka_mock", "3", "draft-far"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.servers = self.process.stdout.readline().strip()
        if not self.servers:
            raise Failed("kafka_mock did not start")

    def say(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()
        if self.process.stdout.readline() != "ok\n":
            raise Failed(f"kafka_mock does not obey '{command}'")

    def remove(self):
        self.process.stdin.close()
        self.process.wait(20)
