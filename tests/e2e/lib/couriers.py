"""The service tests/e2e/courier, and the ledger of its numbered events."""
import collections
import contextlib
import json
import os
import sqlite3
import urllib.parse
from pathlib import Path

from e2e import Failed, check, processes, wait_for

PATIENCE = 180  # seconds; a rebalance takes several, and Java is slow on a busy machine
NEWER = os.environ.get("DRAFT_TEST_LIBRDKAFKA")  # a folder with another librdkafka, from 2.6.1 on
KEY = "--brokers.catalyst."


class Courier(processes.Service):
    """Its keywords are the variables that main.c describes."""

    def __init__(self, name, url, *flags, **variables):
        super().__init__(name, [*[f"{KEY}url={url}"] * bool(url), "--service.logging.format=json", *flags],
                         env={key.upper(): str(value) for key, value in variables.items()})
        self.env |= {"LD_LIBRARY_PATH": NEWER} if NEWER else {}
        self.program = "courier"

    def try_publish(self, kind, data=b"", **attributes):
        """"" or the refusal"""
        query = urllib.parse.urlencode({"type": kind, **attributes})
        status, _, text = processes.http(self.url(f"/publish?{query}"), data, seconds=PATIENCE, method="POST")
        return "" if status == 200 else f"{status} {text.decode()}"

    def publish(self, kind, data=b"", **attributes):
        if refusal := self.try_publish(kind, data, **attributes):
            raise Failed(f"{kind} is not published: {refusal}")

    def events(self, message="handled", **fields):
        """The logged events that have these fields."""
        lines = [json.loads(line) for line in self.output().split("\n")[:-1] if f'"{message}"' in line]
        for e in (lines := [line for line in lines if "handler" in line]):
            e["data"] = bytes.fromhex(e["data"])
            e["attributes"] = dict(line.split("=", 1) for line in e["attributes"].splitlines())
        return [e for e in lines if all(e[name] == value for name, value in fields.items())]

    def event(self, message="handled", **fields):
        return wait_for(f"an event with {fields} at {self.name}",
                        lambda: self.events(message, **fields), PATIENCE)[0]

    def problems(self):
        return json.loads(processes.http(self.url("/readyz"), seconds=30)[2]).get("problems", {})

    def reports(self, name, *words):
        """Waits until the check of that name says all the words."""
        wait_for(f"'{words}' in the check {name} of {self.name}",
                 lambda: all(word in self.problems().get(name, "") for word in words), PATIENCE)
        check(True, f"{name}: {self.problems().get(name)}")

    def wait_healthy(self):
        """Until its checks name nothing but what has happened in the last hour."""
        wait_for(f"the checks of {self.name}",
                 lambda: all(problem.startswith("in the last hour") for text in self.problems().values()
                             for problem in text.split("; ")), PATIENCE)
        return self

    def gauge(self, name, topic="orders"):
        labels = f'topic="{topic}",group="{self.env.get("GROUP", "")}"'
        return self.metric(f"chassis_broker_{name}{{{labels}}}") or 0


def start(running, name, url, *flags, **variables):
    return running.add(Courier(name, url, *flags, **variables)).start(PATIENCE)


def wait_shared(members, partitions, topic="orders"):
    """Until each member has some of the partitions, and together they have all."""
    def shared():
        counts = [member.gauge("partitions", topic) for member in members]
        return all(counts) and sum(counts) == partitions
    wait_for("the members' partitions", shared, PATIENCE)


def read_applied(path):
    with contextlib.closing(sqlite3.connect(path, timeout=30)) as db:
        return [(subject, int(n)) for subject, n in db.execute("SELECT subject, data FROM applied")]


class Ledger:
    def __init__(self, running):
        self.path = Path(running.directory("ledger"), "ledger")
        self.path.touch()

    def read(self, what):
        """(subject, number) in the order of the lines"""
        rows = (line.split() for line in self.path.read_text().split("\n")[:-1])
        return [(row[1], int(row[2])) for row in rows if row[0] == what]

    def wait_progress(self, what):
        """Until all that is acknowledged by now, and some more, has been handled."""
        before = len(self.read("acknowledged"))
        wait_for(f"publishing {what}", lambda: len(self.read("acknowledged")) > before + 50, PATIENCE, 0.2)
        due = set(self.read("acknowledged"))
        wait_for(f"handling {what}", lambda: due <= set(self.read("handled")), PATIENCE, 0.2)
        check(True, f"events flow {what}: {len(due)} so far")

    def stop_load(self):
        Path(f"{self.path}.stop").touch()

    def check_order(self):
        firsts = collections.defaultdict(list)
        for subject, n in dict.fromkeys(self.read("handled")):
            firsts[subject].append(n)
        wrong = [subject for subject, numbers in firsts.items() if numbers != sorted(numbers)]
        check(firsts and not wrong, f"the first deliveries of {len(firsts)} keys are in order {wrong or ''}")

    def check_applied(self, read_rows):
        """`read_rows` gives the table `applied` as (subject, number)."""
        wait_for("all acknowledged events in the table",
                 lambda: set(self.read("acknowledged")) <= set(read_rows()), PATIENCE, 0.5)
        rows, handled = read_rows(), self.read("handled")
        check(len(rows) == len(set(rows)),
              f"{len(self.read('acknowledged'))} events are acknowledged, and each is applied once, "
              f"after {len(handled) - len(set(handled))} repeated deliveries")
