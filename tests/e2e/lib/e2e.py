"""What every test of real processes shares: checks that print a line, dctl, and gRPC calls made with
Debian's python3-grpcio, a client nobody here wrote, over messages that protoc generates."""
import contextlib
import ctypes
import gc
import importlib
import json
import os
import subprocess
import sys
import threading
import time
import traceback
import types
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import processes  # noqa: E402
from processes import Failed, wait_for  # noqa: E402,F401

ALL = os.environ.get("DRAFT_ALL") == "1"
VALUE = "type.googleapis.com/core.registry.key_value.v1.Value"
SPEAK = "examples.echo.v1.EchoService/Speak"
IMPORTING = threading.Lock()  # Python can fail when two threads import modules of one new package
PROTOS = ["core/registry/key_value/v1/key_value.proto", "draft/cluster/v1/cluster.proto",
          "core/registry/service_discovery/v1/service_discovery.proto",
          "core/consensus/raft/v1/raft.proto", "examples/echo/v1/echo.proto",
          "core/message_broker/actors/v1/actors.proto", "draft/events/v1/events.proto",
          "draft/routing/v1/policy.proto", "core/control_plane/networking/v1/networking.proto",
          "draft/routing/v1/routing.proto", "examples/counter/v1/counter.proto",
          "draft/extensions/v1/extensions.proto"]


def generate(folder, *protos, load=importlib.import_module):
    """The Python modules of these contracts. Tests share them while the contracts stay the same."""
    texts = [(proto, Path(folder, proto).read_bytes()) for proto in protos]
    sys.path.insert(0, processes.shared("protos", texts, lambda out: subprocess.run(
        ["protoc", f"-I{folder}", f"--python_out={out}", *protos], check=True)))
    return [load(p.removesuffix(".proto").replace("/", ".") + "_pb2") for p in protos]


class ImportedOnUse:
    """A module that takes long to import, and that many cases do not need."""

    def __init__(self, name):
        self.__name__ = name

    def __getattr__(self, name):
        with IMPORTING:
            value = vars(self)[name] = getattr(importlib.import_module(self.__name__), name)
        return value


(kv_pb, cluster_pb, sd_pb, raft_pb, echo_pb, actors_pb, events_pb, policy_pb, net_pb,
 routing_pb, counter_pb, extensions_pb) = generate(f"{processes.SOURCE}/proto", *PROTOS, load=ImportedOnUse)
grpc = ImportedOnUse("grpc")

# --- checks -------------------------------------------------------------------------------------


def check(condition, text):
    """One line per check; the first that fails ends the case."""
    if not condition:
        raise Failed(text)
    print(f"  ok   {text}", flush=True)


def note(text):
    print(f"       {text}", flush=True)


class Directory:
    """Room for files; it goes with the case."""

    def __init__(self, name):
        self.path = processes.workdir(name)

    def remove(self):
        processes.rmtree(self.path)


class Running:
    """What a case started; its logs are shown when it fails, and all of it ends with the case."""

    def __init__(self):
        self.things = []

    def add(self, thing):
        self.things.append(thing)
        return thing

    def directory(self, name):
        return self.add(Directory(name)).path

    def cluster(self, nodes=3, flags=(), **options):
        made = self.add(processes.Cluster(nodes, flags, start=False, **options))
        made.start()
        return made

    def service(self, program, flags=(), **options):
        return self.add(processes.service(program, flags, **options)).start()

    def member(self, program, cluster, flags=(), **options):
        """A service that registers with the cluster."""
        entry = ",".join(f"http://{a}" for a in cluster.addresses)
        return self.service(program, [f"--service.entrypoint={entry}", *flags], **options)

    def echo(self, cluster, flags=(), **options):
        return self.member("echo", cluster, ["--service.report_interval=500ms", *flags], **options)

    def show(self):
        for thing in self.things:
            if isinstance(thing, processes.Cluster):
                print(thing.tails())
            elif isinstance(thing, processes.Service):
                print(f"--- {thing.name} ({'alive' if thing.alive() else 'ended'})\n{thing.tail()}")
            elif hasattr(thing, "show_log"):
                thing.show_log()

    def end(self):
        with contextlib.ExitStack() as stack:  # the last first, and all even if one fails
            for thing in self.things:
                stack.callback(thing.remove)


def mark(reason):
    """Decorators that tell register.py how a case is run. Each takes the reason."""
    return lambda case: case


alone = mark  # only background work runs meanwhile: the case asserts an upper limit of time
heavy = mark  # it keeps a core busy
background = mark  # it gets the time that other tests leave, so run() sets no time limit there
fixed_ports = mark  # it listens on the default ports
release_only = mark  # not under sanitizers: it measures memory
two_ports = mark  # not with --one-port: its subject is the second port


def note_failed_thread(failure):
    threading.__excepthook__(failure)
    if issubclass(failure.exc_type, (Failed, AssertionError)):
        processes.BAD_ENDS.append(f"in a thread: {failure.exc_value}")


def run_case(case):
    """Whether it passed. A signal ends the whole program."""
    print(case.__name__.replace("_", " "), flush=True)
    running, began = Running(), time.monotonic()
    threading.excepthook = note_failed_thread
    try:
        if isinstance(case(running), types.GeneratorType):
            raise Failed("a case with `yield` does not run")
        note(f"{time.monotonic() - began:.1f} s")
        passed = True
    except Exception as error:
        passed = False
        print(f"  FAIL {error if isinstance(error, Failed) else traceback.format_exc()}", flush=True)
        if isinstance(error, Failed):
            at = traceback.extract_tb(error.__traceback__)
            print("       " + " < ".join(f"{os.path.basename(f.filename)}:{f.lineno}"
                                         for f in reversed(at)))
        running.show()
    finally:
        threading.excepthook = threading.__excepthook__  # threads may fail when their servers go
        running.end()
    processes.EXPECTED_CRASHES.clear()
    while processes.BAD_ENDS:
        passed = False
        print(f"  FAIL {processes.BAD_ENDS.pop(0)}", flush=True)
    return passed


def main(*cases):
    """Run the cases named on the command line, or all; the exit code is 1 when one failed."""
    gc.freeze()  # what the imports made is not searched for garbage again
    known = {case.__name__: case for case in cases}
    wanted = sys.argv[1:] or list(known)
    unknown = [name for name in wanted if name not in known]
    if unknown:
        sys.exit(f"no case {', '.join(unknown)}; there are: {', '.join(known)}")
    failed = [name for name in wanted if not run_case(known[name])]
    if failed:
        print(f"failed: {', '.join(failed)}")
    sys.exit(1 if failed else 0)


# --- dctl ---------------------------------------------------------------------------------------


class Done:
    """How a program ended and what it printed."""

    def __init__(self, done):
        self.code, self.out, self.err = done.returncode, done.stdout, done.stderr
        if isinstance(self.err, str):
            processes.note_sanitizer_report(str(done.args), self.err)
            processes.note_crash(str(done.args), self.code, self.err)

    def json(self):
        return json.loads(self.out)


def run(argv, stdin=None, seconds=60, env=None, cwd=None):
    if os.sched_getscheduler(0) == os.SCHED_IDLE:  # in the background, a program may get no time for long
        seconds = None
    return Done(subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=seconds,
                               env={**os.environ, **(env or {})}, cwd=cwd, check=False))


def dctl(endpoint, *words, **options):
    where = ["--endpoint", endpoint] if endpoint else []
    return run([f"{processes.BIN}/dctl", *words, *where], **options)


def dctl_ok(endpoint, *words, **options):
    """The case fails unless dctl ends with 0."""
    done = dctl(endpoint, *words, **options)
    if done.code != 0:
        raise Failed(f"dctl {' '.join(words)}: {done.code} {done.err}")
    return done


# --- gRPC ---------------------------------------------------------------------------------------

if processes.ONE_PORT:  # the server speaks second, so a new connection needs two polls within its 2 s
    os.environ.setdefault("GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS", "200")
# Debian's Abseil checks the order of locks. That is slow, and on Debian 13 can overwrite the errno of gRPC's
# connect, which then fails with "Invalid argument". The chassis turns the check off too.
for release, namespace in (("20220623", "debian3"), ("20240722", "debian7")):
    with contextlib.suppress(OSError, AttributeError):
        ctypes.CDLL(f"libabsl_synchronization.so.{release}")[
            f"_ZN4absl7{namespace}29SetMutexDeadlockDetectionModeENS0_15OnDeadlockCycleE"](0)
CHANNEL = [("grpc.initial_reconnect_backoff_ms", 50), ("grpc.min_reconnect_backoff_ms", 2000),
           ("grpc.max_reconnect_backoff_ms", 500), ("grpc.use_local_subchannel_pool", 1),
           ("grpc.max_receive_message_length", 64 << 20),
           ("grpc.max_send_message_length", 64 << 20)]


def raw(message):
    return message if isinstance(message, bytes) else message.SerializeToString()


class Client:
    """A channel to one node, and its calls by name. Requests are messages or raw bytes."""

    def __init__(self, address, credentials=None, options=()):
        self.address = address
        options = list((dict(CHANNEL) | dict(options)).items())
        self.channel = (grpc.secure_channel(address, credentials, options) if credentials
                        else grpc.insecure_channel(address, options))

    def unary(self, method, request, answer, seconds=10.0, metadata=None, wait_for_ready=None):
        return self.channel.unary_unary(f"/{method}", raw, answer.FromString)(
            request, timeout=seconds, metadata=metadata, wait_for_ready=wait_for_ready)

    def server_stream(self, method, request, answer, seconds=None, metadata=None):
        return self.channel.unary_stream(f"/{method}", raw, answer.FromString)(
            request, timeout=seconds, metadata=metadata)

    def bidi(self, method, requests, answer, seconds=None, metadata=None):
        return self.channel.stream_stream(f"/{method}", raw, answer.FromString)(
            requests, timeout=seconds, metadata=metadata)

    def close(self):
        self.channel.close()

    def speak(self, text, **options):
        return self.unary(SPEAK, echo_pb.SpeakRequest(input=text), echo_pb.SpeakResponse, **options).output

    # key_value
    KV = "core.registry.key_value.v1.KeyValueService"

    def set(self, key, text, expected=None, seconds=10.0, kind=VALUE, **options):
        request = kv_pb.SetRequest(key=key)
        request.value.type_url = kind
        request.value.value = text if isinstance(text, bytes) else plain(text)
        if expected is not None:
            request.expected_revision = expected
        return self.unary(f"{self.KV}/Set", request, kv_pb.SetResponse, seconds, **options)

    def get(self, key, seconds=10.0, **fields):
        request = kv_pb.GetRequest(key=key, **fields)
        request.value.type_url = VALUE
        return self.unary(f"{self.KV}/Get", request, kv_pb.GetResponse, seconds)

    def delete(self, key, seconds=10.0):
        request = kv_pb.DeleteRequest(key=key)
        request.value.type_url = VALUE
        return self.unary(f"{self.KV}/Delete", request, kv_pb.DeleteResponse, seconds)

    def records(self, prefix="", stale=False, page=1000):
        """{key: (text, Meta)} of all records under a prefix, page by page."""
        found, token, revision = {}, "", 0
        while True:
            request = kv_pb.ListRequest(key_prefix=prefix, limit=page, page_token=token,
                                        stale=stale)
            request.value.type_url = VALUE
            answer = self.unary(f"{self.KV}/List", request, kv_pb.ListResponse, 30.0)
            for key, value in answer.values.items():
                found[key] = (text_of(value), answer.metas[key])
            token, revision = answer.next_page_token, answer.revision
            if not token:
                return found, revision

    def watch(self, prefix="", start=0, seconds=None):
        request = kv_pb.WatchRequest(key_prefix=prefix, start_revision=start)
        request.kind.type_url = VALUE
        return self.server_stream(f"{self.KV}/Watch", request, kv_pb.WatchResponse, seconds)

    # service_discovery
    SD = "core.registry.service_discovery.v1.ServiceDiscoveryService"

    def processes(self, **filter_):
        request = sd_pb.QueryRequest(filter=sd_pb.Filter(**filter_))
        return self.unary(f"{self.SD}/Query", request, sd_pb.QueryResponse).data


def stored(catalyst, stream):
    """All events of a stream, page by page."""
    found, at = [], 1
    while True:
        answer = catalyst.unary("draft.events.v1.EventService/Read", events_pb.ReadRequest(
            stream=stream, start=events_pb.Start(sequence=at), limit=1000),
            events_pb.ReadResponse, 30)
        found += answer.deliveries
        if not answer.deliveries:
            return found
        at = answer.next_sequence


def plain(text):
    return kv_pb.Value(data=text).SerializeToString()


def text_of(value):
    return kv_pb.Value.FromString(value.value).data


@contextlib.contextmanager
def client(address, **options):
    made = Client(address, **options)
    try:
        yield made
    finally:
        made.close()


def status_of(call):
    """(code name, message) of a call that fails; ("OK", answer) of one that does not."""
    try:
        return "OK", call()
    except grpc.RpcError as error:
        return error.code().name, error.details()


def refused(call, codes, words, text):
    """The call ends with one of the codes and a message that has all the words."""
    code, message = status_of(call)
    codes = codes if isinstance(codes, (list, tuple)) else [codes]
    words = words if isinstance(words, (list, tuple)) else [words]
    check(code in codes and all(w in str(message) for w in words),
          f"{text}: {code} ({str(message)[:160]!r})" if code in codes else
          f"{text}: {code} ({str(message)[:160]!r}), wanted {'/'.join(codes)}")
