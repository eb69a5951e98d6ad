"""The service `sql_ledger`, which runs the statements that it is sent, and databases for it."""
import json

import e2e
import postgres_server
from e2e import processes, run
from google.protobuf.timestamp_pb2 import Timestamp

pb, = e2e.generate(f"{processes.SOURCE}/tests/e2e/ledger/ledger/v1", "ledger.proto")

KINDS = {str: "text", bytes: "data", int: "i64", float: "f64", bool: "truth", Timestamp: "time"}


def statement(text, *values, **more):
    return pb.Statement(text=text, **more, values=[
        v if isinstance(v, pb.Value) else pb.Value(**{} if v is None else {KINDS[type(v)]: v})
        for v in values])


def plain(cell):
    kind = cell.WhichOneof("kind")
    return cell.raw_text.decode() if kind == "raw_text" else kind and getattr(cell, kind)


class Ledger:
    """Not started yet. It sheds load only if asked to: beside other tests, a slow disk would start that."""

    def __init__(self, running, flags=(), sheds=False, **options):
        flags = flags if sheds else ["--service.limits.wait=0", *flags]
        self.service = running.add(processes.service("sql_ledger", flags, **options))
        self.client = e2e.Client(self.service.address)
        running.add(self)

    def start(self):
        self.service.start(120)
        self.client.close()
        self.client = e2e.Client(self.service.address)
        return self

    def remove(self):
        self.client.close()

    def call(self, method, request, seconds=120, **options):
        return self.client.unary(f"ledger.v1.LedgerService/{method}", request,
                                 pb.Rows if method in ("Run", "Count") else pb.Everything, seconds,
                                 **options)

    def sql(self, text, *values, **options):
        """The cells of the result."""
        request = pb.RunRequest(statements=[statement(text, *values)])
        return [plain(cell) for cell in self.call("Run", request, **options).cells]

    def transaction(self, *statements, **options):
        return self.call("Run", pb.RunRequest(transaction=True, statements=statements), **options)

    def note(self, name, **options):
        """A row and its event."""
        return self.transaction(statement("INSERT INTO notes (id) VALUES ($1)", name),
                                pb.Statement(publish=name), **options)

    def get(self, text, *values):
        return self.call("Get", statement(text, *values))

    def metric(self, name):
        return self.service.metric(f'chassis_sql_{name}{{name="main"}}')

    def readiness(self):
        status, _, body = processes.http(self.service.url("/readyz"), seconds=60)
        return status, json.loads(body).get("problems", {}).get("database_main", "")

    def exit_code(self, *flags):
        """Of a run that ends by itself; and its log."""
        done = run([*self.service.argv(), *flags], env=self.service.env, cwd=self.service.directory,
                   seconds=120)
        return done.code, done.err


def sqlite(running):
    return [f"--databases.main.url=sqlite:{running.directory('db')}/my shop.sqlite"]


def postgres(running, port, query="sslmode=disable", host="127.0.0.1"):
    return [f"--databases.main.url=postgres://drasi@{host}:{port}/shop?gssencmode=disable&{query}",
            "--databases.main.password_secret=shop", postgres_server.secret_store(running)]
