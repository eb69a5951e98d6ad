"""One Kafka broker for librdkafka to talk to, with what the library's own mock cluster lacks: topics are
made, configured, trimmed and removed, names collide, and answers can be scripted."""
import socketserver
import struct
import threading

UNKNOWN_TOPIC, LEADER_NOT_AVAILABLE, INVALID_TOPIC, TOO_LARGE = 3, 5, 17, 10
OUT_OF_RANGE, OUT_OF_ORDER, DUPLICATE, UNKNOWN_ERROR = 1, 45, 46, -1
DEFAULTS = {"retention.ms": "604800000", "retention.bytes": "-1", "cleanup.policy": "delete",
            "max.message.bytes": "1048588", "min.insync.replicas": "1"}
# API key: (method, the newest version, which is the one that is understood)
APIS = {0: ("produce", 3), 1: ("fetch", 4), 2: ("offsets", 1), 3: ("metadata", 4), 10: ("coordinator", 0),
        18: ("versions", 0), 19: ("create", 4), 20: ("delete", 1), 21: ("trim", 0), 22: ("producer_id", 0),
        32: ("describe", 1), 33: ("alter", 0)}


def pack(form, *values):
    """As struct.pack, with S for a string, B for bytes and A for an array of packed items."""
    out = b""
    for letter, value in zip(form, values, strict=True):
        if letter == "S":
            out += pack("h", len(value)) + value.encode()
        elif letter in "BA":
            out += pack("i", len(value)) + (value if letter == "B" else b"".join(value))
        else:
            out += struct.pack(">" + letter, value)
    return out


class Request:
    def __init__(self, data):
        self.data, self.at = data, 0

    def one(self, letter):
        if letter in "SB":
            size = max(self.one("h" if letter == "S" else "i"), 0)
        else:
            size = struct.calcsize(">" + letter)
        raw, self.at = self.data[self.at:self.at + size], self.at + size
        if letter == "S":
            return raw.decode()
        return raw if letter == "B" else struct.unpack(">" + letter, raw)[0]

    def take(self, form):
        return [self.one(letter) for letter in form]

    def array(self, form):
        return [self.take(form) for _ in range(self.one("i"))]


class Topic:
    def __init__(self, config, electing=0):
        self.config, self.electing = config, electing  # so many times it has no leader yet
        self.batches, self.low, self.high = [], 0, 0  # a batch: (first offset, end, newest time, bytes)


class Broker(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        self.url = "127.0.0.1:%d" % self.server_address[1]
        self.topics, self.changed = {}, threading.Condition()
        self.script = []  # for the next Produce requests: (is it stored?, error code)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def remove(self):
        self.shutdown()
        self.server_close()

    def finish_request(self, request, client_address):
        stream = request.makefile("rb")
        try:
            while head := stream.read(4):
                r = Request(stream.read(struct.unpack(">i", head)[0]))
                key, r.version, correlation, _ = r.take("hhiS")
                with self.changed:
                    answer = getattr(self, APIS[key][0])(r)
                request.sendall(pack("B", pack("i", correlation) + answer))
        except ConnectionError:
            pass

    def versions(self, r):
        return pack("hA", 35 if r.version else 0, [pack("hhh", key, 0, v) for key, (_, v) in APIS.items()])

    def coordinator(self, _):
        return pack("hiSi", 0, 1, *self.server_address)

    def producer_id(self, _):
        return pack("ihqh", 0, 0, 7, 0)

    def metadata(self, r):
        topics, here = [], [pack("i", 1)]
        for name, in r.array("S"):
            topic = self.topics.get(name)
            error = UNKNOWN_TOPIC if not topic else LEADER_NOT_AVAILABLE if topic.electing else 0
            if error == LEADER_NOT_AVAILABLE:
                topic.electing -= 1
            topics.append(pack("hSbA", error, name, 0, [] if error else [pack("hiiAA", 0, 0, 1, here, here)]))
        return pack("iASiA", 0, [pack("iSiS", 1, *self.server_address, "")], "test", 1, topics)

    def create(self, r):
        name = r.take("iSihi")[1]
        collides = name.replace(".", "_") in [n.replace(".", "_") for n in self.topics]
        if not collides:
            self.topics[name] = Topic(dict(r.array("SS")), electing=2)
        return pack("iA", 0, [pack("ShS", name, INVALID_TOPIC if collides else 0, "")])

    def delete(self, r):
        name = r.take("iS")[1]
        return pack("iA", 0, [pack("Sh", name, 0 if self.topics.pop(name, None) else UNKNOWN_TOPIC)])

    def trim(self, r):
        _, name, _, _, offset = r.take("iSiiq")
        self.topics[name].low = offset
        return pack("iA", 0, [pack("SA", name, [pack("iqh", 0, offset, 0)])])

    def describe(self, r):
        _, kind, name = r.take("ibS")
        own = self.topics[name].config
        entries = [pack("SSbbbA", k, v, 0, 1 if k in own else 5, 0, []) for k, v in (DEFAULTS | own).items()]
        return pack("iA", 0, [pack("hSbSA", 0, "", kind, name, entries)])

    def alter(self, r):
        _, kind, name = r.take("ibS")
        self.topics[name].config = dict(r.array("SS"))  # what is not named is reset
        return pack("iA", 0, [pack("hSbS", 0, "", kind, name)])

    def produce(self, r):
        name, _, _, batch = r.take("ShiiSiiB")[4:]
        topic = self.topics[name]
        first, (stored, error) = topic.high, self.script.pop(0) if self.script else (True, 0)
        if len(batch) > int((DEFAULTS | topic.config)["max.message.bytes"]):
            stored, error = False, TOO_LARGE
        if stored:
            last, _, time = struct.unpack_from(">iqq", batch, 23)
            topic.high += last + 1
            topic.batches.append((first, topic.high, time, pack("q", first) + batch[8:]))
            self.changed.notify_all()
        return pack("Ai", [pack("SA", name, [pack("ihqq", 0, error, -1 if error else first, -1)])], 0)

    def offsets(self, r):
        name, _, _, time = r.take("iiSiiq")[2:]
        topic = self.topics[name]
        found = next((max(b[0], topic.low) for b in topic.batches if b[2] >= time and b[1] > topic.low), -1)
        offset = {-2: topic.low, -1: topic.high}.get(time, found)
        return pack("A", [pack("SA", name, [pack("ihqq", 0, 0, -1, offset)])])

    def fetch(self, r):
        wait_ms, answers = r.take("iiiib")[1], []
        wanted = [(name, self.topics.get(name, Topic({})), at) for name, _, _, at, _ in r.array("Siiqi")]
        self.changed.wait_for(lambda: any(at != topic.high for _, topic, at in wanted), wait_ms / 1000)
        for name, topic, at in wanted:
            error = 0 if topic.low <= at <= topic.high else OUT_OF_RANGE
            data = b"".join(b[3] for b in topic.batches if b[1] > at and not error)
            answers.append(pack("SA", name, [pack("ihqqAB", 0, error, topic.high, topic.high, [], data)]))
        return pack("iA", 0, answers)
