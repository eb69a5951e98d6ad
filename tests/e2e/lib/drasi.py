"""Drasi as one or three processes, and a client of its REST routes."""
import http.client
import json
import socket
import threading

from e2e import Failed, check, dctl, processes, wait_for


def cluster(running, nodes=3, flags=(), start=True):
    made = running.add(processes.Cluster(nodes, flags, start=False))
    for member in made.nodes:
        member.program = "drasi"
    if start:
        made.start()
    return made


def single(running, flags=()):
    """The client of a container of one node. Its process is `.node`."""
    return Rest(running.service("drasi", flags))


def node(key, label, /, **properties):
    return {"operation": "update",
            "element": {"type": "node", "id": key, "labels": [label], "properties": properties}}


def relation(key, label, start, end):
    return {"operation": "insert", "element": {"type": "relation", "id": key, "labels": [label],
                                               "from": start, "to": end}}


def deletion(key):
    return {"operation": "delete", "element": {"id": key}}


def ordered(rows):
    return sorted(rows, key=lambda row: json.dumps(row, sort_keys=True))


def fold(rows, event):
    """Apply an event in its JSON form to a map from signature to row."""
    if event["kind"] != "change":
        if event.get("controlSignal") == {"kind": "bootstrapStarted"}:
            rows.clear()
        return
    rows.update(zip(event["addedSignatures"], event["addedResults"]))
    rows.update((u["rowSignature"], u["after"]) for u in event["updatedResults"])
    for signature in event["deletedSignatures"]:
        rows.pop(signature, None)


def ever_added(rest, query):
    """The ids of all rows that have come since the bootstrap."""
    sequence = rest.status("continuousQueries", query)["sequence"]
    watch = rest.watch(query, {"Accept": "text/event-stream", "Last-Event-ID": "1"})
    wait_for("the outbox", lambda: watch.events and watch.events[-1]["sequence"] >= sequence)
    watch.close()
    return sorted(row["id"] for e in watch.events for row in e.get("addedResults", []))


def grows_linearly(rest, source, query, write, what):
    """Compares Drasi's processor time for 2,000 and for 20,000 changes, which waiting does not add to.

    `write` takes their numbers. The query's `n` must then be the last of them.
    """
    def cost(numbers):
        before = rest.node.server.cpu_s()
        write(numbers)
        wait_for(f"change {numbers[-1]}", lambda: rest.rows("size") == [{"n": numbers[-1]}], 300, 0.2)
        return rest.node.server.cpu_s() - before
    rest.query("size", query, [source])
    small, large = cost(range(1, 2001)), cost(range(2001, 22001))
    check(large < 25 * max(small, 0.1), f"{what}: {small:.2f} s, and {large:.2f} s for ten times as much")
    rest.must("DELETE", "/v1/continuousQueries/size")


class Watch:
    """Reads NDJSON or server-sent events in a thread, and folds them."""

    def __init__(self, member, path, body=None, headers=None, rows=None):
        self.events, self.folded, self.last_id = [], dict(rows or {}), None
        self.lock = threading.Lock()
        connection = http.client.HTTPConnection("127.0.0.1", member.ports["http"], timeout=120)
        connection.request("POST" if body else "GET", path, body and json.dumps(body),
                           {"Content-Type": "application/json", "Accept": "application/x-ndjson",
                            **(headers or {})})
        self.socket = connection.sock
        self.answer = connection.getresponse()
        if self.answer.status != 200:
            raise Failed(f"{path}: {self.answer.status} {self.answer.read()!r}")
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self):
        try:
            for line in self.answer:
                line = line.removeprefix(b"data: ")
                with self.lock:
                    if line.startswith(b"id:") and line.endswith(b"\n"):
                        self.last_id = line[3:].strip().decode()
                    elif line.startswith(b"{") and line.endswith(b"\n"):
                        self.events.append(json.loads(line))
                        fold(self.folded, self.events[-1])
        except (OSError, ValueError, http.client.HTTPException):
            pass  # the node or the test broke the connection

    def rows(self):
        with self.lock:
            return ordered(self.folded.values())

    def signals(self):
        return [e["controlSignal"]["kind"] for e in list(self.events) if e["kind"] == "control"]

    def wait_rows(self, rows, seconds=30):
        wait_for(f"the watched rows {str(rows)[:200]}",
                 lambda: self.events and self.rows() == ordered(rows), seconds)

    def ended(self):
        return not self.thread.is_alive()

    def close(self):
        if not self.ended():
            self.socket.shutdown(socket.SHUT_RDWR)
        self.thread.join()


class Rest:
    """The REST routes of one node."""

    def __init__(self, member, headers=None):
        self.node, self.headers = member, headers or {}

    def call(self, method, path, body=None, headers=None):
        """(status, JSON or None). The status is 0 when nobody answers."""
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        status, _, answer = processes.http(
            self.node.url(path), data,
            {"Content-Type": "application/json", **self.headers, **(headers or {})}, 90, method)
        return status, json.loads(answer) if answer else None

    def must(self, method, path, body=None, headers=None):
        status, answer = self.call(method, path, body, headers)
        if status not in (200, 204):
            raise Failed(f"{method} {path}: {status} {answer}")
        return answer

    def source(self, name, kind="Push", **properties):
        return self.must("PUT", f"/v1/sources/{name}", {"kind": kind, "properties": properties})

    def query(self, name, text, sources, wait=True, **more):
        """`more` are `joins` and `middleware`. A source is a name or a subscription."""
        subscriptions = [{"id": s} if isinstance(s, str) else s for s in sources]
        made = self.must("PUT", f"/v1/continuousQueries/{name}",
                         {"query": text, "sources": {"subscriptions": subscriptions, **more}})
        return self.wait("continuousQueries", name) if wait else made

    def reaction(self, name, kind, queries, **properties):
        return self.must("PUT", f"/v1/reactions/{name}", {
            "kind": kind, "queries": dict.fromkeys(queries, ""), "properties": properties})

    def wait(self, kind, name):
        return self.must("GET", f"/v1/{kind}/{name}/ready-wait")

    def status(self, kind, name):
        """It has `state`, `error` and `warnings` for every kind."""
        return self.must("GET", f"/v1/{kind}/{name}")["status"]

    def push(self, source, *changes, atomic=False):
        path = f"/sources/{source}/events/batch?atomic={json.dumps(atomic)}"
        for at in range(0, len(changes), 1000):
            self.must("POST", path, changes[at:at + 1000])

    def rows(self, query):
        found, token = [], ""
        while True:
            page = self.must("GET", f"/v1/continuousQueries/{query}/results?pageToken={token}")
            found, token = found + page["rows"], page["nextPageToken"]
            if not token:
                return ordered(found)

    def watch(self, query, headers=None, rows=None):
        return Watch(self.node, f"/v1/continuousQueries/{query}/watch", None,
                     {**self.headers, **(headers or {})}, rows)

    def metric(self, series):
        """The value of `name{labels}`, or None."""
        for line in processes.http(self.node.url("/metrics"))[2].decode().splitlines():
            if line.startswith(series + " "):
                return float(line.split()[-1])
        return None

    def dctl(self, *words, **options):
        return dctl(self.node.address, *words, **options)

    def refuses(self, status, words, method, path, body=None):
        got, answer = self.call(method, path, body)
        check(got == status and words in answer["message"],
              f"{method} {path[:50]}: {got} {str(answer)[:200]}")


WARM = "MATCH (r:Room) WHERE r.temp > 70 RETURN r.id AS id, r.temp AS temp"


def room(key, temp, **more):
    return node(key, "Room", id=key, temp=temp, **more)


def with_rooms(api):
    """Adds the source `rooms` and the query `warm`."""
    api.source("rooms")
    api.query("warm", WARM, ["rooms"])
    return api
