"""Sensors and plugs behind a gateway that speaks MQTT 3.1.1 with QoS 0 and a clean session."""
import contextlib
import json
import select
import socket
import threading
import time

CONNECT, PUBLISH, SUBSCRIBE = 0x10, 0x30, 0x82
ROOT = "zigbee2mqtt"


def encode_text(text):
    return len(text).to_bytes(2, "big") + text.encode()


class Gateway(threading.Thread):
    """Reports `temperatures` in each interval. The plugs in `plugs` answer commands."""

    def __init__(self, port, interval, temperatures, plugs):
        super().__init__(daemon=True)
        self.port, self.interval, self.temperatures, self.plugs = port, interval, temperatures, plugs
        self.commands, self.ended, self.socket = [], threading.Event(), None
        self.longest_pause, self.active = 0, time.monotonic()
        self.start()

    def measure_pause(self):
        """Between two attempts to report or to connect."""
        before, self.active = self.active, time.monotonic()
        self.longest_pause = max(self.longest_pause, self.active - before)

    def run(self):
        while not self.ended.wait(0.1):
            self.measure_pause()
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as made:
                self.socket = made
                self.send(CONNECT, encode_text("MQTT") + b"\4\2\0\0" + encode_text("gateway"))
                self.send(SUBSCRIBE, b"\0\1" + encode_text(f"{ROOT}/+/set") + b"\0")
                while not self.ended.is_set():
                    for name, degrees in dict(self.temperatures).items():
                        self.publish(name, json.dumps({"temperature": degrees}).encode())
                    self.measure_pause()
                    self.answer_commands(time.monotonic() + self.interval)

    def send(self, kind, body):
        assert len(body) < 128
        self.socket.sendall(bytes([kind, len(body)]) + body)

    def receive(self, size):
        data = self.socket.recv(size, socket.MSG_WAITALL)
        if len(data) != size:
            raise ConnectionResetError
        return data

    def publish(self, name, payload):
        self.send(PUBLISH, encode_text(f"{ROOT}/{name}") + payload)

    def answer_commands(self, until):
        while select.select([self.socket], [], [], max(0, until - time.monotonic()))[0]:
            kind, size = self.receive(2)
            body = self.receive(size)
            if kind == PUBLISH:
                name = body[2:2 + body[1]].decode().split("/")[1]
                self.commands.append(name)
                if name in self.plugs:
                    self.publish(name, body[2 + body[1]:])

    def remove(self):
        self.ended.set()
        self.join()
