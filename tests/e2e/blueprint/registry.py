#!/usr/bin/python3
"""service_discovery and a slow watcher as real clients meet them: gRPC's Python client, no library of
ours. Processes that fall silent, tokens and who accepts them, events, health, memory."""
import base64
import concurrent.futures
import json
import os
import secrets
import signal
import subprocess
import time
from pathlib import Path

import lib  # noqa: F401
from e2e import (VALUE, Client, Failed, check, client, dctl, grpc, heavy, kv_pb, main, processes, refused,
                 sd_pb, status_of, text_of, wait_for)
from guarded import OUTSIDE
from processes import pause
from registered import Registered, Session, bearer, finalize, initialize

SD = Client.SD
EVENT, RUNNING, HEALTHY = sd_pb.ProcessEvent, 3, 1


class Events:
    """A Watch of processes."""

    def __init__(self, c, **filter_):
        self.stream = c.server_stream(f"{SD}/Watch",
                                      sd_pb.WatchRequest(filter=sd_pb.Filter(**filter_)),
                                      sd_pb.ProcessEvent, 60)

    def next(self, kind):
        """The next event, which must be of that type."""
        event = next(self.stream)
        check(event.type == kind, f"event {EVENT.Type.Name(event.type)} {event.reason!r}")
        return event


def process(c, pid, stale=False):
    request = sd_pb.QueryRequest(filter=sd_pb.Filter(id=pid), stale=stale)
    return c.unary(f"{SD}/Query", request, sd_pb.QueryResponse).data.get(pid)


# --- tokens made by hand ------------------------------------------------------------------------


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*words, stdin=None):
    return subprocess.run(["openssl", *words], input=stdin, capture_output=True, check=True).stdout


def sign(directory, key, claims, key_id=None):
    """A token as a node with this key file would make it."""
    public = openssl("pkey", "-in", key, "-pubout", "-outform", "DER")[-32:]
    head = {"alg": "EdDSA", "typ": "JWT", "kid": key_id or public[:16].hex()}
    text = encode(json.dumps(head).encode()) + "." + encode(json.dumps(claims).encode())
    path = os.path.join(directory, "to-be-signed")
    Path(path).write_text(text)
    return text + "." + encode(openssl("pkeyutl", "-sign", "-rawin", "-inkey", key, "-in", path))


def decode(token):
    """(header, claims) of a token."""
    return [json.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))
            for part in token.split(".")[:2]]


# --- cases --------------------------------------------------------------------------------------


def a_service_accepts_registered_processes_only(running):
    cluster = running.cluster(3)
    entry = "--service.entrypoint=" + ",".join(cluster.addresses)
    guarded = running.service("probe_service", [
        entry, "--service.report_interval=200ms", "--service.network.operator_loopback=never"],
        env={"PROBE_ACCESS": "service"})
    caller = running.service("probe_service", [entry, f"--probe.target={guarded.address}"],
                             name="caller")
    with client(guarded.address) as c:
        def speak(token=None):
            return c.speak("peer:", metadata=bearer(token) if token else None)
        for node in cluster.nodes:
            with client(node.address) as blueprint:
                token = initialize(blueprint).token.jwt
            wait_for(f"a token of node {node.name} to be accepted",
                     lambda t=token: status_of(lambda: speak(t)) == ("OK", " service plain"))
            check(True, f"a token signed by node {node.name} opens the service")
        refused(speak, "UNAUTHENTICATED", ["class service", "bearer token"], "no token")
        refused(lambda: speak("a.b.c"), "UNAUTHENTICATED", "", "garbage")
        head, body, mark = token.split(".")
        flipped = mark[:10] + ("A" if mark[10] != "A" else "B") + mark[11:]
        refused(lambda: speak(f"{head}.{body}.{flipped}"), "UNAUTHENTICATED", "",
                "a changed signature")
        header, claims = decode(token)
        own_key = f"{cluster.nodes[2].data}/node.key"
        check(header["kid"] == decode(sign(cluster.directory, own_key, claims))[0]["kid"],
              "keys have the ids that tokens name")
        check(speak(sign(cluster.directory, own_key, claims)) == " service plain",
              "what the node's key signs is accepted")
        expired = {**claims, "iat": int(time.time()) - 7200, "exp": int(time.time()) - 3600}
        refused(lambda: speak(sign(cluster.directory, own_key, expired)), "UNAUTHENTICATED",
                "expired", "an expired token")
        foreign = f"{cluster.directory}/foreign.key"
        openssl("genpkey", "-algorithm", "ed25519", "-out", foreign)
        refused(lambda: speak(sign(cluster.directory, foreign, claims, header["kid"])),
                "UNAUTHENTICATED", "signature", "signed by somebody under a node's id")
        refused(lambda: speak(sign(cluster.directory, foreign, claims)), "UNAUTHENTICATED",
                "no node", "signed by nobody known")

    def called():
        with client(caller.address) as c:
            return status_of(lambda: c.speak("call:peer:"))
    wait_for("a call of a registered service", lambda: called() == ("OK", " service plain"))
    check(True, "the clients of a registered service send its token")


def only_a_process_itself_finalizes(running):
    cluster = running.cluster(3)
    with client(cluster.addresses[0]) as a, client(cluster.addresses[1]) as b:
        mine, other = initialize(a), initialize(b)
        refused(lambda: finalize(a, mine.pid), "UNAUTHENTICATED", "send its token", "no token")
        refused(lambda: finalize(a, mine.pid, other.token.jwt), "UNAUTHENTICATED", "another",
                "another's token")
        refused(lambda: finalize(a, mine.pid, "x.y.z"), "UNAUTHENTICATED", "", "garbage")
        check(process(a, mine.pid) is not None, "the process is still there")
        check(finalize(b, mine.pid, mine.token.jwt).pid == mine.pid, "its token, at any node")
        check(process(a, mine.pid) is None, "the process is gone")
        refused(lambda: finalize(a, mine.pid, mine.token.jwt), "NOT_FOUND", "", "a second time")


def a_silent_process_expires_and_comes_back(running):
    cluster = running.cluster(3, ["--blueprint.registry.ttl=4s",
                                  "--blueprint.registry.interval=500ms",
                                  "--blueprint.registry.forget=1h"])
    leader = wait_for("a leader", cluster.leader)  # a follower passes reports on with a delay
    other = next(node for node in cluster.nodes if node is not leader)
    with client(leader.address) as a, client(other.address) as b:
        identity = initialize(a)
        wait_for("the process at the other node", lambda: process(b, identity.pid, True))
        events = Events(b, name="unit")
        check(events.next(EVENT.JOINED).process.pid == identity.pid, "who was there first")
        events.next(EVENT.SYNCED)
        session = Session(a, identity)
        check(session.report().interval_ms == 500, "it is told how often to report")
        changed = events.next(EVENT.CHANGED).process
        check((changed.running_state, changed.health_state) == (RUNNING, HEALTHY), "it runs")
        gone = events.next(EVENT.EXPIRED)  # its stream is open, it only says nothing
        check(gone.process.running_state == sd_pb.PROCESS_DICONNECTED and
              "silent" in gone.reason, "silence ends it")
        check(process(a, identity.pid).HasField("left_time"), "since when is told")
        session.report()
        check(events.next(EVENT.CHANGED).process.running_state == RUNNING,
              "a report brings it back under the same pid")
        session.end()
        check(finalize(a, identity.pid, session.token).pid == identity.pid, "it leaves")
        left = events.next(EVENT.LEFT)
        check("finalized" in left.reason, "why is told")


def a_token_is_renewed_and_an_expired_one_refused(running):
    cluster = running.cluster(3, ["--blueprint.registry.token-life=8s"])
    with client(cluster.addresses[0]) as a:
        identity = initialize(a)
        session = Session(a, identity)
        check(not session.report().HasField("token"), "a young token is kept")
        answer = wait_for("a fresh token", lambda: next(
            (x for x in [session.report()] if x.HasField("token")), None), every=0.2)
        old, new = decode(identity.token.jwt)[1], decode(answer.token.jwt)[1]
        check(new["sub"] == old["sub"] and new["exp"] > old["exp"] and new["inc"] == old["inc"],
              "the same process, for longer")
        session.token = answer.token.jwt
        check(len(session.report().nodes) == 3, "the new token counts")
        ids = {key.key_id for key in session.report().node_keys}
        check(decode(answer.token.jwt)[0]["kid"] in ids and len(ids) == 3,
              "the answer has the keys of all nodes")
        expired = {**new, "iat": int(time.time()) - 7200, "exp": int(time.time()) - 3600}
        session.token = sign(cluster.directory, f"{cluster.nodes[0].data}/node.key", expired)
        refused(session.report, "UNAUTHENTICATED", "expired", "an expired token")
        session.end()


def a_rotation_shuts_out_the_keys_of_former_members(running):
    cluster = running.cluster(3, ["--blueprint.registry.interval=500ms"])
    old, new = Path(cluster.secret).read_text().strip(), secrets.token_hex(32)

    def write_secrets(*lines):  # only a start verifies the check
        with open(os.open(f"{cluster.secret}.new", os.O_CREAT | os.O_WRONLY, 0o600), "w") as f:
            f.write("\n".join([*lines, f"check {secrets.token_hex(16)}\n"]))
        os.rename(f"{cluster.secret}.new", cluster.secret)

    def keys():
        """Reports as a process does."""
        answer = session.report()
        session.token = answer.token.jwt or session.token
        return {key.key_id for key in answer.node_keys}
    with client(cluster.addresses[0]) as a:
        identity = initialize(a)
        session = Session(a, identity)
        first = wait_for("three keys", lambda: len(keys()) == 3 and keys())
        write_secrets(old, f"accept {new}")
        before = wait_for("all to accept the new secret", lambda: len(keys()) == 6 and keys())
        write_secrets(new, f"accept {old}")
        wait_for("a token under the new secret",
                 lambda: len(keys()) == 9 and decode(session.token)[0]["kid"] not in before)
        write_secrets(new)
        wait_for("the former keys to go", lambda: len(keys()) == 3)
        check(not keys() & before, "the process stays, and no longer learns the former keys")
        claims, key = decode(session.token)[1], f"{cluster.nodes[1].data}/node.key"
        session.token = sign(cluster.directory, key, claims)
        check(decode(session.token)[0]["kid"] in first, "a key that was published before")
        refused(session.report, "UNAUTHENTICATED", "before a rotation", "what it signs under that id")
        session.end()


def only_the_leader_knows_when_a_process_reported(running):
    cluster = running.cluster(3)
    with client(cluster.addresses[0]) as a:
        session = Session(a, initialize(a))
        for node in cluster.nodes:  # whoever is asked asks the leader
            with client(node.address) as c:
                def seen(stale=False, c=c):
                    session.report()
                    found = process(c, session.pid, stale)
                    return found if found and found.HasField("last_status_time") else None
                told = wait_for("a time of the last report", seen)
                check(abs(told.last_status_time.seconds - time.time()) < 60,
                      f"node {node.name} tells it")
                check(wait_for("the process", lambda c=c: process(c, session.pid, True)) and
                      seen(True) is None, f"node {node.name} does not when the read is stale")
        session.end()


def the_originals_chassis_gets_urls_of_the_other_nodes_first(running):
    cluster = running.cluster(3, ["--blueprint.registry.legacy-nonce=FUSE"])

    def addresses(at, **options):
        with client(at, **options) as c:
            session = Session(c, initialize(c))
            nodes = session.report().nodes
            session.end()
        return [node.address for node in nodes]
    check(sorted(addresses(cluster.addresses[0])) == sorted(cluster.addresses), "others get addresses")
    for at in cluster.addresses:
        urls = addresses(at, options=[("grpc.primary_user_agent", "connect-go/1.16.2")])
        check(sorted(urls) == sorted(f"http://{a}" for a in cluster.addresses) and urls[-1] == f"http://{at}",
              f"the node that answers is the last of {urls}")


def the_originals_chassis_keeps_its_first_token(running):
    node = running.service("blueprint", ["--blueprint.registry.legacy-nonce=FUSE"])

    tokens = []

    def life_in_days(nonce):
        with client(node.address) as c:
            identity = c.unary(f"{c.SD}/Initialize", sd_pb.InitializeRequest(name="unit", nonce=nonce),
                               sd_pb.InitializeResponse).process_identity
            session = Session(c, identity)
            session.report()
            session.end()
        tokens.append(identity.token.jwt)
        claims = json.loads(base64.urlsafe_b64decode(identity.token.jwt.split(".")[1] + "=="))
        return (claims["exp"] - claims["iat"]) / 86400
    check(life_in_days("FUSE") >= 36500, "a token for the legacy nonce outlives its process")
    check(life_in_days(secrets.token_hex(16)) == 1, "another one lasts a day")
    dctl(node.address, "access", "enable")
    check(life_in_days("FUSE") == 1, "and so does every token under access rules")

    def read_as(token):
        with client(node.address) as c:
            try:
                c.unary(f"{c.KV}/Get", kv_pb.GetRequest(key="key", value={"type_url": VALUE}),
                        kv_pb.GetResponse, metadata=(*bearer(token), OUTSIDE))
            except grpc.RpcError as error:
                return error.details()
        return "answered"
    said = [read_as(token) for token in tokens]
    check(["legacy nonce" in text for text in said] == [True, False, False], f"the first has ended: {said}")


def a_node_without_a_majority_confirms_no_report(running):
    for role in ("follower", "leader"):
        cluster = running.cluster(3)
        node = cluster.followers()[0] if role == "follower" else wait_for("a leader", cluster.leader)
        with client(node.address) as c:
            unit = Registered(c, "unit")
            details = sd_pb.ClientDetails(pid=unit.pid, token=unit.token, **unit.fields)
            changed = sd_pb.ClientDetails(pid=unit.pid, token=unit.token, running_state=RUNNING)

            def report(request=details):
                return c.unary(f"{c.SD}/Report", request, sd_pb.ClusterDetails, 30)
            others = [other.server for other in cluster.nodes if other is not node]
            for other in others:
                other.freeze()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                streamed = pool.submit(status_of, unit.report)
                written = pool.submit(refused, lambda: report(changed), "UNAVAILABLE",
                                      "the report is not confirmed", f"a changed report at a {role}")
                refused(report, "UNAVAILABLE", "not confirmed", f"an unchanged report at a {role}")
                written.result()
                check(streamed.result()[0] == "UNAVAILABLE", "a stream ends in the same way")
            unit.end()
            for other in others:
                other.process.send_signal(signal.SIGCONT)
            check(wait_for("a report", lambda: status_of(report)[0] == "OK"), "a majority confirms it")
        cluster.stop()


def findings_about_health_are_recorded(running):
    cluster = running.cluster(3, ["--blueprint.registry.ttl=1h"])  # it reports once
    with client(cluster.addresses[0]) as a, client(cluster.addresses[2]) as b:
        session = Session(a, initialize(a))
        session.report()
        wait_for("the report at the other node", lambda: (
            process(b, session.pid, True) or sd_pb.Process()).running_state == RUNNING)
        events = Events(b, id=session.pid)
        incarnation = events.next(EVENT.JOINED).process.incarnation
        events.next(EVENT.SYNCED)

        def find(health=2, pid=session.pid, inc=0, reason="its port is closed"):
            request = sd_pb.ReportHealthRequest(pid=pid, incarnation=inc, health_state=health,
                                                reason=reason)
            return b.unary(f"{SD}/ReportHealth", request, sd_pb.ReportHealthResponse).process
        check(find().health_state == 2, "the answer shows the finding")
        event = events.next(EVENT.CHANGED)
        check(event.process.health_state == 2 and "its port is closed" in event.reason,
              "watchers hear of it, and why")
        check(find(1, inc=incarnation).health_state == 1, "of this very registration")
        events.next(EVENT.CHANGED)
        refused(lambda: find(inc=incarnation + 1), "FAILED_PRECONDITION", "incarnation",
                "of another registration")
        refused(lambda: find(pid="nobody"), "NOT_FOUND", "", "of nobody")
        refused(lambda: find(health=7), "INVALID_ARGUMENT", "7", "of no kind")
        refused(lambda: find(reason="x" * 256), "INVALID_ARGUMENT", "255", "at length")
        by_proxy = [("forwarded", "for=_hidden")]
        finding = sd_pb.ReportHealthRequest(pid=session.pid, health_state=2)
        refused(lambda: b.unary(f"{SD}/ReportHealth", finding, sd_pb.ReportHealthResponse, metadata=by_proxy),
                "UNAUTHENTICATED", "class operator", "of somebody who is no operator")
        session.end()


def a_watcher_that_does_not_read_costs_little_and_slows_nobody(running):
    cluster = running.cluster(3, ["--blueprint.history.revisions=100",
                                  "--blueprint.history.time=1ms"])
    node, records, size = cluster.nodes[0], 400, 100_000
    with client(node.address) as slow, client(node.address) as fast, client(node.address) as c:
        c.set("fat/0", "begin")
        c.set("fat/1", "begin")
        first = c.get("fat/1").meta.revision
        lazy = slow.watch("fat/", first + 1)  # the first writes may overtake both watches
        quick = fast.watch("fat/", first + 1, seconds=120)
        before = node.server.memory()["RssAnon"]
        began, most = time.monotonic(), 0
        seen, place = [], first
        for i in range(records):
            began_one = time.monotonic()
            last = c.set(f"fat/{i % 10}", f"{i:06d}" + "x" * size).meta.revision
            most = max(most, time.monotonic() - began_one)
            while place < last:
                answer = next(quick)
                place = max(place, answer.revision)
                seen += [text_of(event.value)[:6] for event in answer.events]
        grown = node.server.memory()["RssAnon"] - before
        check(seen[-records:] == [f"{i:06d}" for i in range(records)],
              f"another watcher had all {records} changes in order, {time.monotonic() - began:.1f} s, "
              f"slowest write {most * 1000:.0f} ms")
        check(grown < 24 << 20, f"{records * size >> 20} MiB went by, the node grew by "
                                f"{grown >> 20} MiB")
        for i in range(1000):  # compaction goes by steps of a thousand
            c.set("thin", str(i))
        wait_for("the past to be forgotten", lambda: status_of(
            lambda: c.get("fat/1", at_revision=last))[0] == "OUT_OF_RANGE")
        read, resync = 0, None
        for answer in lazy:  # now it reads
            read, resync = read + 1, answer if answer.kind == 2 else None
            if resync:
                break
        check(read < records and resync.revision >= resync.compact_revision > first,
              f"after {read - 1} answers the slow one is told to read the list at revision "
              f"{resync.revision}: what came before is forgotten")
        request = kv_pb.ListRequest(key_prefix="fat/", at_revision=resync.revision)
        request.value.type_url = VALUE
        listed = c.unary(f"{c.KV}/List", request, kv_pb.ListResponse).values
        check(len(listed) == 10, "that list is there")
        c.set("fat/0", "end")
        event = next(lazy).events[0]
        check(text_of(event.value) == "end", "and changes go on from it")


@heavy("12,000 registrations")
def all_of_12000_processes_are_listed(running):
    cluster = running.cluster(1, ["--blueprint.registry.first-report=1h"])
    with client(cluster.nodes[0].address) as c:
        call = c.channel.unary_unary(f"/{SD}/Initialize", sd_pb.InitializeRequest.SerializeToString)
        calls = []
        for i in range(12000):
            name = "rare" if i % 4000 == 0 else "usual"
            calls.append(call.future(sd_pb.InitializeRequest(name=name, nonce=secrets.token_hex(16)),
                                     timeout=60))
            if len(calls) > 256:
                calls.pop(0).result()
        for one in calls:
            one.result()
        pids, token, pages = [], "", 0
        while token or not pages:
            page = c.unary(f"{SD}/Query", sd_pb.QueryRequest(
                filter=sd_pb.Filter(name="usual"), page_size=5000, page_token=token),
                           sd_pb.QueryResponse)
            pids, token, pages = pids + sorted(page.data), page.next_page_token, pages + 1
        check(len(set(pids)) == 11997 and pids == sorted(pids), f"by name: all, in {pages} pages")
    listed = dctl(cluster.endpoint, "services", "list", "-o", "json")
    check(listed.code == 0 and len(listed.json()) == 12000, f"dctl lists all {listed.err}")
    rare = dctl(cluster.endpoint, "services", "list", "--name", "rare", "-o", "json")
    check(len(rare.json()) == 3, "and those of one name")


def states(cluster):
    """Of the processes of echo, by their addresses; None when nobody answers."""
    done = dctl(cluster.endpoint, "services", "list", "--name", "echo", "-o", "json")
    return {r["address"]: (r["state"], r["health"]) for r in done.json()} if done.code == 0 else None


def the_living_stay_and_the_dead_go_when_blueprint_was_away(running):
    cluster = running.cluster(1, ["--blueprint.registry.ttl=2s"])
    node = cluster.nodes[0]
    living, dead = [running.echo(cluster, name=f"echo-{i}") for i in range(2)]
    wait_for("both", lambda: list((states(cluster) or {}).values()) == [("running", "healthy")] * 2)
    for what, away, stop, start in (("restarted", 12, node.kill, node.start),
                                    ("stopped for a while", 4,
                                     lambda: node.server.freeze(),
                                     lambda: node.server.process.send_signal(signal.SIGCONT))):
        stop()
        if dead.alive():
            dead.kill()
        began = time.monotonic()
        while time.monotonic() < began + away:  # until their attempts are rare
            pause(0.5)
        start()
        until = time.monotonic() + 8
        while time.monotonic() < until:
            now = states(cluster)
            if now and now[living.address] != ("running", "healthy"):
                raise Failed(f"{what}: the living process is {now[living.address]}")
            pause(0.05)
        now = wait_for("the end of the dead one", lambda: (
            (seen := states(cluster)) and seen[dead.address][0] == "disconnected" and seen), 4)
        check(now[living.address] == ("running", "healthy"), f"{what}: who lives was there all along")
        check(now[dead.address] == ("disconnected", "unhealthy"), f"{what}: who died has gone")


def a_time_to_live_that_is_too_short_for_the_reports_is_refused(running):
    flags = ["--blueprint.registry.ttl=5s", "--blueprint.registry.interval=4s"]
    node = running.add(processes.Service("a", flags)).spawn()
    wait_for("the end of the process", lambda: not node.alive())
    check("at least twice as long" in node.tail(), "it names both settings")


main(a_node_without_a_majority_confirms_no_report,
     a_service_accepts_registered_processes_only, all_of_12000_processes_are_listed,
     the_living_stay_and_the_dead_go_when_blueprint_was_away,
     a_time_to_live_that_is_too_short_for_the_reports_is_refused,
     only_a_process_itself_finalizes, the_originals_chassis_gets_urls_of_the_other_nodes_first,
     a_silent_process_expires_and_comes_back, a_token_is_renewed_and_an_expired_one_refused,
     a_rotation_shuts_out_the_keys_of_former_members, the_originals_chassis_keeps_its_first_token,
     only_the_leader_knows_when_a_process_reported, findings_about_health_are_recorded,
     a_watcher_that_does_not_read_costs_little_and_slows_nobody)
