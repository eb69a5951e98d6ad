"""One Kafka broker for librdkafka to talk to, which needs no Java: topics are
made, configured, trimmed and removed, names collide, and answers can be scripted."""
import contextlib
import ctypes
import socket
import socketserver
import struct
import threading

UNKNOWN_TOPIC, LEADER_NOT_AVAILABLE, INVALID_TOPIC, TOO_LARGE = 3, 5, 17, 10
OUT_OF_RANGE, OUT_OF_ORDER, DUPLICATE, UNKNOWN_ERROR, BAD_LOGIN = 1, 45, 46, -1, 58
TOO_MANY_REPLICAS, NO_COORDINATOR, NOT_COORDINATOR, FORBIDDEN, UNKNOWN_MEMBER = 38, 15, 16, 29, 25
DEFAULTS = {"retention.ms": "604800000", "retention.bytes": "-1", "cleanup.policy": "delete",
            "max.message.bytes": "1048588", "min.insync.replicas": "1"}
# API key: (method, the newest version, which is the one that is understood)
APIS = {0: ("produce", 3), 1: ("fetch", 4), 2: ("offsets", 1), 3: ("metadata", 4), 10: ("coordinator", 0),
        8: ("commit", 2), 9: ("committed", 1), 17: ("handshake", 1), 36: ("authenticate", 0),
        18: ("versions", 0), 19: ("create", 4), 20: ("delete", 1), 21: ("trim", 0), 22: ("producer_id", 0),
        32: ("describe", 1), 33: ("alter", 0), 11: ("join", 0), 12: ("heartbeat", 0), 13: ("leave", 0),
        14: ("sync", 0), 15: ("members", 0)}


def scram_refusal():
    """What a service says when this broker refuses its login by SCRAM, as it always does."""
    is_old = ctypes.CDLL("librdkafka.so.1").rd_kafka_version() < 0x02060100
    return "Kafka 4 needs librdkafka 2.6.1" if is_old else "invalid credentials"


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
        self.unknown = electing  # and so many times its leader has not heard of it
        self.batches, self.low, self.high = [], 0, 0  # a batch: (first offset, end, newest time, bytes)
        self.withheld = 0  # offsets behind `high`, from the start of an open transaction
        self.commits = {}  # the metadata of each group's offset
        self.replicas, self.fetched = -1, 0  # as asked for; bytes given to readers
        self.is_forbidden = False  # to writers
        self.is_hidden = False  # its metadata are forbidden too
        self.leader = 1  # in the metadata; -1 = none
        self.others = []  # a Topic for each further partition; these can only be read

    def partition(self, n):
        return [self, *self.others][n]


class Broker(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, tls=None, login=None, beside=None):
        """`tls`: an ssl.SSLContext. `login`: (user, password) of SASL PLAIN.
        `beside`: the leader of its cluster."""
        self.tls, self.login = tls, login
        self.cluster = beside.cluster if beside else []
        self.cluster.append(self)
        super().__init__(("127.0.0.1", 0), None)
        self.url = "127.0.0.1:%d" % self.server_address[1]
        self.topics, self.changed = (beside.topics, beside.changed) if beside else ({}, threading.Condition())
        self.script = []  # for the next Produce requests: (is it stored?, error code)
        self.down = 0  # brokers of the cluster that the metadata lacks
        self.group_error = 0  # the answer to questions about a group's offsets
        self.of_groups = self.cluster[0]  # their coordinator
        self.hangs_up = False  # on each new connection
        self.connections = set()
        self.joins = self.describes = 0  # requests to join a group, and to list its members
        self.after_join = self.before_describe = self.before_metadata = lambda: None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def remove(self):
        self.shutdown()
        self.server_close()

    def advertise(self, port):
        """As after a restart with other advertised.listeners. It listens where it did."""
        self.server_address = self.server_address[0], port
        for connection in list(self.connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close_request(self, request):
        self.connections.discard(request)
        super().close_request(request)

    def finish_request(self, request, client_address):
        if self.hangs_up:
            return
        self.connections.add(request)
        let_in = self.login is None
        try:
            request = self.tls.wrap_socket(request, server_side=True) if self.tls else request
            stream = request.makefile("rb")
            while head := stream.read(4):
                r = Request(stream.read(struct.unpack(">i", head)[0]))
                key, r.version, correlation, _ = r.take("hhiS")
                if not let_in and APIS[key][0] not in ("versions", "handshake", "authenticate"):
                    return
                with self.changed:
                    answer = getattr(self, APIS[key][0])(r)
                request.sendall(pack("B", pack("i", correlation) + answer))
                let_in = let_in or (APIS[key][0] == "authenticate" and answer[:2] == pack("h", 0))
        except OSError:
            pass

    def handshake(self, r):
        self.mechanism = r.one("S")
        return pack("hA", 0, [pack("S", self.mechanism)])

    def authenticate(self, r):
        if self.mechanism != "PLAIN":
            return pack("hSB", BAD_LOGIN, f"invalid credentials with SASL mechanism {self.mechanism}", b"")
        good = tuple(r.one("B").decode().split("\0")[1:]) == self.login
        return pack("hSB", 0 if good else BAD_LOGIN, "" if good else "Invalid username or password", b"")

    def commit(self, r):
        group, _, _, _, _, name, _, _, _, metadata = r.take("SiSqiSiiqS")
        self.topics.get(name, Topic({})).commits[group] = metadata
        return pack("A", [pack("SA", name, [pack("ih", 0, 0)])])

    def committed(self, r):
        group, _, name = r.take("SiS")
        metadata = self.topics.get(name, Topic({})).commits.get(group, "")
        metadata = "" if self.group_error else metadata
        return pack("A", [pack("SA", name, [pack("iqSh", 0, 0 if metadata else -1, metadata,
                                                 self.group_error)])])

    def join(self, r):
        """Each member is alone in its group."""
        protocol, subscription = r.take("SiSSiSB")[5:]
        self.joins += 1
        self.after_join()
        return pack("hiSSSA", 0, self.joins, protocol, "me", "me", [pack("SB", "me", subscription)])

    def sync(self, r):
        return pack("hB", 0, r.take("SiSiSB")[5])

    def heartbeat(self, _):
        return pack("h", 0 if self.of_groups is self else NOT_COORDINATOR)

    leave = heartbeat

    def members(self, r):
        self.describes += 1
        self.before_describe()
        error = 0 if self.of_groups is self else NOT_COORDINATOR
        return pack("A", [pack("hSSSSA", error, r.take("iS")[1], "Stable", "consumer", "range", [])])

    def versions(self, r):
        return pack("hA", 35 if r.version else 0, [pack("hhh", key, 0, v) for key, (_, v) in APIS.items()])

    def coordinator(self, _):
        if self.of_groups is None:
            return pack("hiSi", NO_COORDINATOR, -1, "", -1)
        return pack("hiSi", 0, 1 + self.cluster.index(self.of_groups), *self.of_groups.server_address)

    def producer_id(self, _):
        return pack("ihqh", 0, 0, 7, 0)

    def metadata(self, r):
        self.before_metadata()
        topics, here = [], [pack("i", 1)]
        for name, in r.array("S"):
            topic = self.topics.get(name)
            error = UNKNOWN_TOPIC if not topic else LEADER_NOT_AVAILABLE if topic.electing else 0
            if error == LEADER_NOT_AVAILABLE:
                topic.electing -= 1
            error = FORBIDDEN if topic and topic.is_hidden else error
            holders = [pack("i", 1 + n) for n in range(max(topic.replicas, 1) if topic else 0)]
            partitions = [] if error else [pack("hiiAA", 0, n, topic.partition(n).leader, holders, here)
                                           for n in range(1 + len(topic.others))]
            topics.append(pack("hSbA", error, name, 0, partitions))
        brokers = [pack("iSiS", 1 + n, *one.server_address, "") for n, one in enumerate(self.cluster)]
        return pack("iASiA", 0, brokers, "test", 1, topics)

    def create(self, r):
        _, name, _, replicas, _ = r.take("iSihi")
        if replicas > len(self.cluster) + self.down:
            return pack("iA", 0, [pack("ShS", name, TOO_MANY_REPLICAS, "")])
        collides = name.replace(".", "_") in [n.replace(".", "_") for n in self.topics]
        if not collides:
            self.topics[name] = Topic(dict(r.array("SS")), electing=2)
            self.topics[name].replicas = replicas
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
        if topic.is_forbidden:
            stored, error = False, FORBIDDEN
        if stored:
            last, _, time = struct.unpack_from(">iqq", batch, 23)
            topic.high += last + 1
            topic.batches.append((first, topic.high, time, pack("q", first) + batch[8:]))
            self.changed.notify_all()
        return pack("Ai", [pack("SA", name, [pack("ihqq", 0, error, -1 if error else first, -1)])], 0)

    def offsets(self, r):
        return pack("A", [self.offsets_of(r.one("S"), list(r.array("iq"))) for _ in range(r.take("ii")[1])])

    def offsets_of(self, name, wanted):
        topic = self.topics.get(name, Topic({}, electing=1))
        if topic.unknown:
            topic.unknown -= 1
            return pack("SA", name, [pack("ihqq", 0, UNKNOWN_TOPIC, -1, -1)])

        def find(log, time):
            found = next((max(b[0], log.low) for b in log.batches if b[2] >= time and b[1] > log.low), -1)
            return {-2: log.low, -1: log.high}.get(time, found)
        return pack("SA", name, [pack("ihqq", n, 0, -1, find(topic.partition(n), at)) for n, at in wanted])

    def fetch(self, r):
        wait_ms, answers = r.take("iiiib")[1], []
        wanted = [(name, n, self.topics.get(name, Topic({})).partition(n), at)
                  for name in (r.one("S") for _ in range(r.one("i"))) for n, at, _ in r.array("iqi")]
        self.changed.wait_for(lambda: any(at != topic.high for *_, topic, at in wanted), wait_ms / 1000)
        for name, n, topic, at in wanted:
            error = 0 if topic.low <= at <= topic.high else OUT_OF_RANGE
            data = b""
            for batch in topic.batches:
                if batch[1] > at and not error and len(data) < 1 << 20:
                    data += batch[3]
            topic.fetched += len(data)
            end = topic.high + topic.withheld
            answers.append(pack("SA", name, [pack("ihqqAB", n, error, end, topic.high, [], data)]))
        return pack("iA", 0, answers)
