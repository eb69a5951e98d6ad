"""What Drasi's reactions deliver to, and waiting for its connectors."""
import concurrent.futures
import http.server
import json
import threading
import types

from google.protobuf.json_format import MessageToDict

from drasi import fold, ordered
from drasi_grpc import original_pb, pb
from e2e import Failed, check, client, grpc, stored, wait_for


def becomes(read, wanted, text, seconds=90):
    """Checks that `read()` comes to give `wanted`."""
    try:
        wait_for(text, lambda: read() == wanted, seconds, 0.05)
    except Failed as error:
        got = read()
        if isinstance(got, list):
            got, wanted = [x for x in got if x not in wanted], [x for x in wanted if x not in got]
        raise Failed(f"{error}:\ngot    {got!s:.2000}\nwanted {wanted!s:.2000}") from None
    check(True, text)


def says(rest, kind, name, words):
    """Checks that the error or a warning of a resource comes to have these words."""
    def read():
        status = rest.status(kind, name)
        text = " ".join([status["error"], *status["warnings"]])
        return words if words in text else text
    becomes(read, words, f"the status says: {words}")


def catalyst(running, flags=()):
    """A Catalyst, and the flag that names it."""
    made = running.service("catalyst", ["--catalyst.push.unvalidated-hosts=127.0.0.1", *flags])
    return made, f"--brokers.catalyst.url={made.address}"


def published(broker, stream):
    """The CloudEvents of a stream, each with its `data`."""
    with client(broker.address) as channel:
        try:
            events = [d.event for d in stored(channel, stream)]
        except grpc.RpcError:
            return []
    return [types.SimpleNamespace(id=e.id, attributes=e.attributes,
                                  data=e.text_data or e.binary_data.decode(errors="replace"))
            for e in events]


def events_in(broker, stream):
    return [json.loads(event.data) for event in published(broker, stream)]


def folded(events, query):
    """As the guide says. An event that comes late must be a copy of an earlier one."""
    rows, newest, own = {}, 0, [e for e in list(events) if e["queryId"] == query]
    for at, event in enumerate(own):
        if event["kind"] == "control" or event["sequence"] >= newest:
            fold(rows, event)
            newest = event["sequence"]
        elif event not in own[:at]:
            raise Failed(f"a new event comes behind sequence {newest}: {event}")
    return ordered(rows.values())


def signals(events):
    return [e["controlSignal"]["kind"] for e in list(events) if e["kind"] == "control"]


class Webhook:
    """It answers the first `failures` requests with 500."""

    def __init__(self, failures=0):
        self.events, self.failures, self.authorization = [], failures, None
        self.via = None
        hook = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                hook.authorization = self.headers["Authorization"]
                hook.via = self.headers["Via"]
                hook.failures -= 1
                if hook.failures < 0:
                    hook.events.append(event)
                self.send_response(200 if hook.failures < 0 else 500)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None  # a killed Catalyst resets its connections
        self.url = f"http://127.0.0.1:{self.server.server_port}/late"
        threading.Thread(target=self.server.serve_forever, args=[0.05], daemon=True).start()

    def remove(self):
        self.server.shutdown()


def row(struct):
    return {key: int(value) if isinstance(value, float) and value.is_integer() else value
            for key, value in MessageToDict(struct).items()}


def event_of(query, sequence, signal, added=(), updated=(), deleted=()):
    """The JSON form, as far as folding needs it. Rows come with their signatures."""
    return {"kind": "control" if signal else "change", "controlSignal": {"kind": signal},
            "queryId": query, "sequence": sequence, "deletedSignatures": list(deleted),
            "addedSignatures": [s for s, _ in added], "addedResults": [row(r) for _, r in added],
            "updatedResults": [{"rowSignature": s, "after": row(r)} for s, r in updated]}


class Consumer:
    """Serves both protocols of the reaction Grpc."""

    def __init__(self):
        self.events, self.refusing, self.metadata = [], False, {}
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), [
            grpc.method_handlers_generic_handler(f"{package}.ReactionService", {
                method: grpc.unary_unary_rpc_method_handler(handler)})
            for package, method, handler in [("draft.queries.v1", "Take", self.take),
                                             ("drasi.v1", "ProcessResults", self.process)]])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def take(self, request, context):
        self.metadata = dict(context.invocation_metadata())
        if self.refusing:
            context.abort(grpc.StatusCode.INTERNAL, "not today")
        for e in pb.TakeRequest.FromString(request).events:
            self.events.append(event_of(
                e.query_id, e.sequence, e.control_signal.kind,
                list(zip(e.added_signatures, e.added_results)),
                [(u.row_signature, u.after) for u in e.updated_results], e.deleted_signatures))
        return b""

    def process(self, request, _):
        request = original_pb.ProcessResultsRequest.FromString(request)
        query, items = request.results.query_id, [] if self.refusing else request.results.results
        if request.metadata:
            self.events.append(event_of(query, 0, request.metadata["controlSignal"]))
        for item in items:
            rows = [(item.row_signature, item.after)]
            change = [{"added": rows}, {"updated": rows}, {"deleted": [item.row_signature]}]
            self.events.append(event_of(query, item.sequence, "", **change[item.item_type - 1]))
        return original_pb.ProcessResultsResponse(
            success=True, items_processed=len(items)).SerializeToString()

    def remove(self):
        self.server.stop(0)
