"""A real Kafka on loopback, of one node or several, and an operator's requests to it."""
import base64
import os
import signal
import socket
import time
from pathlib import Path

from brokers import installed
from e2e import Failed, processes, run, wait_for
from kafka_broker import Request, pack

PATIENCE = 240  # seconds; Java starts slowly on a busy machine
TOPIC, GROUP = 2, 3  # kinds of resources
NOT_LEADER = 6  # the error while a node lists a new topic, but has not opened its log
OPERATIONS = {"read": 3, "write": 4, "create": 5, "delete": 6, "describe-configs": 10, "alter-configs": 11}
QUICK_START = ("-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")


def java(main_class, *words, tuning=QUICK_START):
    """The command for a class of Kafka, its tools or Connect. It opens no port for JMX."""
    return ["java", *tuning, "-XX:-UsePerfData", "-Djava.net.preferIPv4Stack=true",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
            "-cp", f"{installed('kafka', 'mvn and java')}/libs/*", main_class, *words]


def make_batch(key, value, headers):
    """A record batch of version 2 with one record. `headers` are pairs of texts."""
    def varint(n):
        n, out = (n << 1) ^ (n >> 63), b""
        while n > 127:
            n, out = n >> 7, out + bytes([n & 127 | 128])
        return out + bytes([n])

    def sized(data):
        return varint(-1) if data is None else varint(len(data)) + data

    record = b"\0\0\0" + sized(key) + sized(value) + varint(len(headers))
    record += b"".join(sized(name.encode()) + sized(text.encode()) for name, text in headers)
    now, crc = int(time.time() * 1000), 0xffffffff
    body = pack("hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + sized(record)
    for byte in body:  # CRC-32C
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return pack("qB", 0, pack("ibI", -1, 2, crc ^ 0xffffffff) + body)


class Node:
    def __init__(self, number, directory, tuning):
        self.number, self.file, self.log = number, f"{directory}/{number}.conf", f"{directory}/{number}.log"
        self.port, self.controller_port, self.secure_port = processes.free_ports(3)
        self.server, self.tuning = None, tuning

    def spawn(self):
        self.server = processes.Server(java("kafka.Kafka", self.file, tuning=self.tuning), log=self.log)

    def kill(self):
        if self.server:
            self.server.stop(signal.SIGKILL)

    def ask(self, key, version, body):
        with socket.create_connection(("127.0.0.1", self.port), 60) as s, s.makefile("rb") as answers:
            s.sendall(pack("B", pack("hhiS", key, version, 1, "test") + body))
            size = answers.read(4)
            if not size:
                raise ConnectionResetError
            return Request(answers.read(int.from_bytes(size, "big"))[4:])

    def metadata(self):
        """(the number of brokers that are up, {topic: (leader, replicas, those in sync)} of partition 0)"""
        r, topics = self.ask(3, 1, pack("i", -1)), {}
        brokers, _ = r.array("iSiS"), r.one("i")
        for _ in range(r.one("i")):
            name = r.take("hSb")[1]
            for _ in range(r.one("i")):
                (_, partition, leader), replicas, in_sync = r.take("hii"), r.array("i"), r.array("i")
                if partition == 0:
                    topics[name] = leader, len(replicas), len(in_sync)
        return len(brokers), topics

    def sees(self, n_brokers):
        if not self.server.alive():
            raise Failed(f"Kafka has ended:\n{self.server.tail(30)}")
        try:
            return self.metadata()[0] == n_brokers
        except OSError:
            return False


class Kafka:
    """Each node is a broker, and by default a controller too. `url` is open to all, without TLS."""

    name = "kafka"

    def __init__(self, nodes=1, settings=None, tuning=QUICK_START, controllers=None):
        self.version = Path(installed("kafka", "mvn and java"), "installed").read_text().split()[0]
        self.directory = processes.workdir("kafka")
        self.nodes = [Node(n + 1, self.directory, tuning) for n in range(nodes)]
        self.url = ",".join(f"127.0.0.1:{node.port}" for node in self.nodes)
        self.secure_url, self.logins, self.controllers = None, {}, self.nodes[:controllers]
        self.settings = {
            "process.roles": "broker,controller", "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{n.number}@127.0.0.1:{n.controller_port}"
                                                 for n in self.controllers),
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL",
            "offsets.topic.num.partitions": 1, "offsets.topic.replication.factor": nodes,
            "transaction.state.log.replication.factor": nodes, "transaction.state.log.min.isr": 1,
            "log.cleaner.dedupe.buffer.size": 2 << 20, "initial.broker.registration.timeout.ms": 600000,
        } | (settings or {})

    def secure(self, authority, logins):
        """Before `start`: adds `secure_url`, with TLS, and PLAIN or SCRAM for {user: password},
        or OAUTHBEARER with unsigned tokens.
        These users have only the rights that `allow` gives them."""
        certificate, key = authority.issue("kafka", "IP:127.0.0.1", "DNS:localhost", "DNS:127.0.0.1")
        pem = Path(self.directory, "kafka.pem")
        pem.write_text(Path(key).read_text() + Path(certificate).read_text())
        users = " ".join(f'user_{user}="{password}"' for user, password in logins.items())
        module = "org.apache.kafka.common.security"
        self.secure_url = ",".join(f"tls://127.0.0.1:{node.secure_port}" for node in self.nodes)
        self.logins = logins
        self.settings |= {
            "ssl.keystore.type": "PEM", "ssl.keystore.location": pem,
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
            "listener.name.secure.oauthbearer.sasl.jaas.config":
                f'{module}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="k";',
            "listener.name.secure.plain.sasl.jaas.config":
                f"{module}.plain.PlainLoginModule required {users};",
            "listener.name.secure.scram-sha-512.sasl.jaas.config":
                f"{module}.scram.ScramLoginModule required;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS"}
        return self

    def demand_certificates(self, authority):
        """After `secure`: a client needs a certificate beside its login."""
        self.settings |= {"listener.name.secure.ssl.client.auth": "required", "ssl.truststore.type": "PEM",
                          "ssl.truststore.location": authority.ca}
        return self

    def format(self, node, cluster_id):
        listeners = f"PLAINTEXT://127.0.0.1:{node.port}"
        listeners += f",CONTROLLER://127.0.0.1:{node.controller_port}" if node in self.controllers else ""
        listeners += f",SECURE://127.0.0.1:{node.secure_port}" if self.secure_url else ""
        own = {"node.id": node.number, "log.dirs": f"{self.directory}/{node.number}",
               "listeners": listeners, "advertised.listeners": listeners}
        own |= {} if node in self.controllers else {"process.roles": "broker"}
        Path(node.file).write_text("".join(f"{k}={v}\n" for k, v in (self.settings | own).items()))
        scram = [f"--add-scram=SCRAM-SHA-512=[name={u},password={p}]" for u, p in self.logins.items()]
        done = run(java("kafka.tools.StorageTool", "format", f"--cluster-id={cluster_id}",
                        "--config", node.file, *scram), seconds=PATIENCE)
        if done.code != 0:
            raise Failed(f"Kafka's storage is not formatted: {done.out}{done.err}")

    def start(self):
        """Starts the nodes that are not running, and waits for all."""
        cluster_id = base64.urlsafe_b64encode(b"\0" + os.urandom(15)).decode().rstrip("=")
        for node in self.nodes:
            if not node.server:
                self.format(node, cluster_id)
        for node in self.nodes:
            if node not in self.living():
                node.spawn()
        wait_for("Kafka", lambda: all(node.sees(len(self.nodes)) for node in self.nodes), PATIENCE, 0.2)
        return self

    def living(self):
        return [node for node in self.nodes if node.server and node.server.alive()]

    def ask(self, key, version, form, *values):
        return self.living()[0].ask(key, version, pack(form, *values))

    def topics(self):
        return self.living()[0].metadata()[1]

    def leader(self, topic):
        return self.nodes[self.topics()[topic][0] - 1]

    def create(self, topic, replicas=1, config=None, partitions=1):
        settings = [pack("SS", *setting) for setting in (config or {}).items()]
        r = self.ask(19, 2, "Aib", [pack("SihAA", topic, partitions, replicas, [], settings)], 60000, 0)
        if r.take("iiSh")[3] != 0:
            raise Failed(f"topic '{topic}' is not created: {r.one('S')}")
        wait_for("the topic", lambda: all(topic in node.metadata()[1] for node in self.living()), PATIENCE)

    def delete(self, topic):
        self.ask(20, 1, "Ai", [pack("S", topic)], 60000)
        wait_for("the topic to go", lambda: topic not in self.topics(), PATIENCE)

    def config(self, topic):
        r, found = self.ask(32, 1, "Ab", [pack("bSi", TOPIC, topic, -1)], 0), {}
        r.take("iihSbS")
        for _ in range(r.one("i")):
            name, found[name], *_ = r.take("SSbbb")
            r.array("SSb")
        return found

    def first_offset(self, topic):
        r = self.leader(topic).ask(2, 1, pack("iA", -1, [pack("SA", topic, [pack("iq", 0, -2)])]))
        return r.take("iSiihqq")[-1]

    def end_offset(self, topic):
        r = self.leader(topic).ask(2, 1, pack("iA", -1, [pack("SA", topic, [pack("iq", 0, -1)])]))
        return r.take("iSiihqq")[-1]

    def drop_before(self, topic, offset):
        self.leader(topic).ask(21, 0, pack("Ai", [pack("SA", topic, [pack("iq", 0, offset)])], 60000))

    def committed(self, group, topic):
        """The metadata of the group's offset."""
        return self.ask(9, 1, "SA", group, [pack("SA", topic, [pack("i", 0)])]).take("iSiiqS")[-1]

    def commits(self, group, topic, partitions):
        """The group's offset in each partition; -1 if it has none."""
        asked = [pack("SA", topic, [pack("i", p) for p in range(partitions)])]
        for node in self.living():  # only the coordinator knows
            r = node.ask(9, 1, pack("SA", group, asked))
            r.take("iS")
            rows = sorted(r.array("iqSh"))
            if not any(row[3] for row in rows):
                return [row[1] for row in rows]
        return [-1] * partitions

    def add_partitions(self, topic, count):
        r = self.ask(37, 0, "Aib", [pack("Sii", topic, count, -1)], 60000, 0)
        if r.take("iiSh")[3] != 0:
            raise Failed(f"topic '{topic}' does not grow: {r.one('S')}")

    def produce(self, topic, key, value, headers=(), partition=0):
        """Stores one record as it is given. The first living node must lead the partition."""
        records = [pack("SA", topic, [pack("iB", partition, make_batch(key, value, headers))])]

        def try_store():
            error = self.ask(0, 3, "hhiA", -1, -1, 60000, records).take("iSiih")[-1]
            if error not in (0, NOT_LEADER):
                raise Failed(f"topic '{topic}' refuses a record: error {error}")
            return error == 0
        wait_for(f"the leader of '{topic}'", try_store, PATIENCE, 0.2)

    def allow(self, user, kind, prefix, *operations):
        rules = [pack("bSbSSbb", kind, prefix, 4, f"User:{user}", "*", OPERATIONS[o], 3) for o in operations]
        r = self.ask(30, 1, "A", rules)
        r.one("i")
        if any(error for error, _ in r.array("hS")):
            raise Failed(f"'{user}' is not allowed {operations}")

    def remove(self):
        for node in self.nodes:
            node.kill()
        processes.rmtree(self.directory)
