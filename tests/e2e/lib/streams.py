"""Events into Catalyst by HTTP, and out of it by dctl."""
import json

from e2e import Failed, dctl, dctl_ok, processes, wait_for


def post_batch(catalyst, kind, data_by_id, **attributes):
    batch = [{"specversion": "1.0", "id": str(n), "source": "/e2e", "type": kind, "data": data, **attributes}
             for n, data in data_by_id.items()]
    status, _, body = processes.http(catalyst.url("/events"), json.dumps(batch).encode(),
                                     {"content-type": "application/cloudevents-batch+json"}, seconds=60)
    if status != 200:
        raise Failed(f"POST /events: {status} {body.decode()}")


def consumed(catalyst, stream, *options):
    """Events from the earliest on. Without options, all."""
    done = dctl_ok(catalyst.address, "events", "consume", stream, "--from", "earliest", "-o", "json",
                   "--timeout", "180s", *(options or ["--until-end"]), seconds=200)
    return [json.loads(line)["event"] for line in done.out.splitlines()]


def ids(catalyst, stream, *options):
    return [int(event["id"]) for event in consumed(catalyst, stream, *options)]


def wait_for_stream(catalyst, name, seconds=30):
    wait_for("the stream", lambda: dctl(catalyst.address, "streams", "get", name).code == 0, seconds)
