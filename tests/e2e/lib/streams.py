"""Events into Catalyst by HTTP, and out of it by dctl."""
import json
import subprocess
import tempfile

from e2e import Failed, dctl, processes, wait_for


def post_batch(catalyst, kind, data_by_id, **attributes):
    batch = [{"specversion": "1.0", "id": str(n), "source": "/e2e", "type": kind, "data": data, **attributes}
             for n, data in data_by_id.items()]
    status, _, body = processes.http(catalyst.url("/events"), json.dumps(batch).encode(),
                                     {"content-type": "application/cloudevents-batch+json"}, seconds=60)
    if status != 200:
        raise Failed(f"POST /events: {status} {body.decode()}")


def consumed(catalyst, stream, *options, keep=lambda event: event):
    """Events from the earliest on. Without options, all. They are read one by one, as they may be 100 MB."""
    argv = ["timeout", "--foreground", "--signal=KILL", "200", f"{processes.BIN}/dctl",
            "events", "consume", stream, "--from", "earliest", "-o", "json",
            "--timeout", "180s", *(options or ["--until-end"]), "--endpoint", catalyst.address]
    with tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(argv, bufsize=1 << 16, stdout=subprocess.PIPE, stderr=errors) as reader:
            kept = [keep(json.loads(line)["event"]) for line in reader.stdout]
        errors.seek(0)
        said = errors.read()
    processes.note_sanitizer_report(str(argv), said)
    if reader.returncode != 0:
        raise Failed(f"{' '.join(argv)}: {reader.returncode} {said}")
    return kept


def ids(catalyst, stream, *options):
    return consumed(catalyst, stream, *options, keep=lambda event: int(event["id"]))


def wait_for_stream(catalyst, name, seconds=30):
    wait_for("the stream", lambda: dctl(catalyst.address, "streams", "get", name).code == 0, seconds)
