#!/usr/bin/python3
"""Catalyst's side of Exchange, and dctl devices, with devices that are scripted here."""
import datetime
import os
import resource
import shutil
import statistics
import time

from fleet import EXCHANGE, PLAIN, Device, Site, admin_pb, pb
from e2e import check, client, dctl, main, note, processes, run, wait_for
from nats_server import Nats


def span(first, last):
    return list(range(first, last + 1))


def events(first, last, **fields):
    return [pb.Event(**{"sequence": n, "type": "t", "data": b"%d" % n, **fields}) for n in span(first, last)]


def answers(reply, result=0):
    return [pb.Answer(sequence=c.sequence, result=result) for c in reply.commands]


def health(site):
    return [e["data"] for e in site.events("default") if e["subject"] == "d" and
            e["type"] == f"draft.device.{next(iter(e['data']))}"]


def waiting(site, n=1):
    wait_for(f"{n} waiting calls", lambda: site.metric("catalyst_device_exchanges") == n)


def events_are_stored_once(running):
    site = Site(running)
    device = site.device()
    check(device(events=events(1, 3) * 2).stored == 3, "a request that repeats itself")
    check(device(events=events(2, 5) + events(7, 8)).stored == 5, "nothing is taken behind a gap")
    check(device(events=events(6, 200)).stored == 69, "64 events at a time")
    check(device(oldest=80, events=events(80, 130)).stored == 130, "overwritten events are passed over")
    device(events=events(131, 190))
    site.crash()
    check(device(oldest=80, events=events(180, 191)).stored == 191, "the mark is there after kill -9")
    check(site.sequences() == span(1, 69) + span(80, 191), "each once, in order")
    row = site.row()
    check((row["stored"], row["lost"], health(site)) == (181, 10, [{"lost": 10}]), "the counts are exact")
    odd = events(192, 192, type="") + events(193, 193, data=b"1" * 129) + events(194, 194, data=b"{\xff")
    check(device(events=odd).stored == 194 and site.row()["lost"] == 12, "bad events do not block a device")
    check(site.events()[-1]["data_base64"] == "e/8=", "what is no JSON is kept as bytes")


def marks_outlive_their_events(running):
    site = Site(running)
    device = site.device()
    removals = (["purge"], ["update", "--max-events", "1"], ["delete"])
    for n, (verb, *words) in enumerate(removals):
        device(events=events(10 * n + 1, 10 * n + 10))
        site.ask("streams", verb, "readings", *words)
        site.crash()
        check(device().stored == 10 * n + 10, f"streams {verb}, then kill -9")


def marks_are_raised_from_jetstream(running):
    nats = running.add(Nats()).start()
    site = Site(running, PLAIN + [f"--catalyst.engines.nats.url={nats.url}"], streams=False)
    site.ask("streams", "create", "readings", "--backend", "nats", "--take", "type=t", "--dedupe", "0")
    device = site.device()
    device(events=events(1, 3))
    for last, away in ((6, False), (9, True)):
        if away:
            nats.server.stop()
        site.catalyst.kill()
        site.catalyst.spawn().listening()
        if away:
            nats.start()
        wait_for("the stream", lambda: device(events=events(1, last)).stored == last)
        check(site.sequences() == span(1, last), f"each once after kill -9; the engine was away: {away}")


def a_full_stream_keeps_events_in_the_device(running):
    site = Site(running, streams=False)
    site.ask("streams", "create", "a", "--take", "type=a", "--dedupe", "0", "--max-events", "1",
             "--when-full", "refuse-new")
    site.ask("streams", "create", "t", "--take", "type=t", "--dedupe", "0")
    device, batch = site.device(), events(1, 2, type="a") + events(3, 4)
    check(device(events=batch).stored == 1, "the mark stops before the refused event")
    site.crash()
    check(device(events=batch).stored == 1, "also after kill -9")
    site.ask("streams", "purge", "a")
    check(device(events=batch).stored == 4, "with room it goes on")
    check((site.sequences("a"), site.sequences("t")) == ([2], [3, 4]), "the other stream got its events once")


def fill_the_disk(site, device):
    stored = device(events=events(1, 1)).stored
    site.catalyst.stop()
    site.catalyst.spawn(["--catalyst.journal.reserve-bytes=1000000GiB"]).listening()
    while device(events=events(stored + 1, stored + 64, data=b"1" * 128)).stored > stored:
        stored += 64
        assert stored < 100000
    return stored


def a_full_disk_does_too(running):
    site = Site(running)
    device = site.device()
    stored = fill_the_disk(site, device)
    check(device().stored == stored, f"the mark stops at {stored}")
    site.crash()
    device(events=events(stored, stored + 1))
    check(site.sequences() == span(1, stored + 1), "with room it goes on")


def an_older_copy_asks_again(running):
    site = Site(running)
    device, data = site.device(), site.catalyst.data
    device(events=events(1, 3))
    device.send(wait_ms=25000)
    waiting(site)
    check(site.catalyst.stop() == 0 and device.receive() == 503, "a waiting device does not hold up the end")
    shutil.copytree(data, data + ".copy")
    site.catalyst.start()
    device(events=events(4, 6))
    site.catalyst.kill()
    shutil.rmtree(data)
    os.rename(data + ".copy", data)
    site.catalyst.start()
    check(device(events=events(7, 7)).stored == 3, "the answer goes back")
    check(device(events=events(4, 7)).stored == 7 and site.sequences() == span(1, 7), "all are there")
    check(device(store=2, events=events(1, 2)).stored == 2 and device().stored == 7, "a mark a memory")
    wait_for("a warning", lambda: "two devices seem to use one key" in site.catalyst.tail())


def times(running):
    site = Site(running, env={"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so"})
    device, began = site.device(), time.time() + 3600
    reply = device(boot=2, uptime_ms=90000, events=events(1, 1, boot=1, uptime_ms=5) +
                   events(2, 2, boot=2, uptime_ms=30000) + events(3, 3, time_ms=1700000000123))
    old, early, known = site.events()
    check(began - 1 < reply.time_ms / 1000 < time.time() + 3601, "the answer has Catalyst's time")
    check("time" not in old and known["time"] == "2023-11-14T22:13:20.123Z",
          "none before a restart; a known one")
    computed = datetime.datetime.fromisoformat(early["time"]).timestamp()
    check(began - 1 < computed + 60 < reply.time_ms / 1000 + 1, "computed from the uptime")
    site.catalyst.env = None
    site.crash()
    reply = device(boot=2, uptime_ms=90000, events=events(4, 4, boot=2, uptime_ms=30000))
    check((reply.stored, reply.time_ms) == (4, 0) and "time" not in site.events()[3],
          "a clock behind the newest event gives no time")


def commands(running):
    site = Site(running)
    site.command("old")
    device = site.device()
    site.command("foreign", name="other")
    for data in ["x" * 65, "y" * 64, *"1234"]:
        site.command(data)
    wait_for("five commands", lambda: site.row()["commands"] == 5)
    first = device()
    check([c.data for c in first.commands] == [b"y" * 64, b"1", b"2", b"3"], "four of its own, in order")
    check(all(device().commands == first.commands for _ in range(10)), "again until they are answered")
    last = device(answers=answers(first))
    site.crash()
    check(device(wait_ms=25000).commands == last.commands, "after kill -9 only the unanswered one comes")
    check(not device(answers=answers(last, -10)).commands, "it is refused")
    wait_for("two dead letters", lambda: site.row()["commands"] == 0)
    letters = site.ask("dlq", "peek", "commands/d").out
    check("too large for a device" in letters and "answered -10" in letters, "dead letters say why")
    site.ask("dlq", "replay", "commands/d", "2")
    check(device(wait_ms=25000).commands == last.commands, "a replayed one comes again")
    site.ask("streams", "delete", "commands")
    site.ask("streams", "create", "commands")
    site.command("new")
    reply = device(wait_ms=25000)
    check([c.data for c in reply.commands] == [b"new"], "a new stream is followed from its start")
    device(answers=answers(reply))
    soon = datetime.datetime.fromtimestamp(time.time() + 1, datetime.timezone.utc)
    site.command("late", "--extension", f"expirytime={soon.isoformat()}")
    wait_for("that it expires", lambda: not device().commands)


def no_more_commands_while_answers_cannot_be_saved(running):
    site = Site(running)
    device = site.device()
    for data in "12345":
        site.command(data)
    fill_the_disk(site, device)
    first = device()
    check(len(first.commands) == 4 and not device(answers=answers(first)).commands and not device().commands,
          "the device would forget the first four, which a restart brings back")
    site.crash()
    wait_for("them again", lambda: device().commands == first.commands)
    check([c.data for c in device(answers=answers(first)).commands] == [b"5"], "with room it goes on")


def a_restart_that_reorders_commands_repeats_none(running):
    site = Site(running)
    device = site.device()
    for data in "12345":
        site.command(data)
    ran = device(answers=answers(device(commands_max=1), -1))
    wait_for("a dead letter", lambda: site.row()["commands"] == 4)
    site.ask("dlq", "replay", "commands/d", "1")
    site.crash()
    wait_for("that the replayed one is first",
             lambda: [c.sequence for c in device(commands_max=1).commands] == [1])
    reply = device(answers=answers(ran), done=[c.fingerprint for c in ran.commands])
    check([c.data for c in reply.commands] == [b"1"], "it would push the others out of the device's memory")


def purged_commands_are_withdrawn(running):
    site = Site(running)
    site.ask("streams", "update", "commands", "--dedupe", "0")  # for the replay
    device = site.device()
    site.command("refused")
    device(answers=answers(device(wait_ms=25000), -1))
    wait_for("a dead letter", lambda: site.row()["commands"] == 0)
    site.command("mistake")
    site.ask("streams", "purge", "commands")
    check(not device().commands, "a device that slept does not get it")
    site.ask("dlq", "replay", "commands/d", "1")
    check([c.data for c in device(wait_ms=25000).commands] == [b"refused"], "a replayed one still comes")


def odd_names_and_data(running):
    site = Site(running)
    for name in ("A..b_.", "0", "d" * 64, "d" * 63 + "e"):
        device = site.device(name)
        site.command("1", name=name)
        device(answers=answers(device(wait_ms=25000), -1))
        wait_for("a dead letter", lambda: site.row(name)["commands"] == 0)
        check(site.ask("dlq", "peek", f"commands/{name}").out.count("answered -1") == 1, name)
    odd = [b" ", b"1\0", b'"\xff"', b'"\\ud800"', b"[" * 64 + b"]" * 64, b"nan", b"01", b"[1,\n2]", b"-"]
    device(events=[pb.Event(sequence=n, type="a. *>", data=data, time_ms=2**(7 * n))
                   for n, data in enumerate(odd, 1)])
    check(site.sequences() == span(1, len(odd)), "all are stored, and can be read as JSON")
    check(device(store=2, events=events(1, 900)).stored == 64, "the largest DRAFT_BATCH")
    for first in (2**32 - 2, 2**63 - 5):
        device(oldest=first, events=events(first, first + 3))
        site.crash()
        check(device().stored == first + 3, f"sequences from {first}")


def settings(running):
    site = Site(running, blueprint=True)
    device, known, revision = site.device("d", "--class", "c"), {}, 0

    def follows(wanted, text):
        nonlocal revision
        while known != wanted:  # a call without news fails by its timeout
            reply = device(wait_ms=25000, settings_revision=revision)
            revision = reply.settings_revision
            known.update({s.key: None if s.removed else s.value for s in reply.settings})
        check(not device(settings_revision=revision).settings, text)

    for key, value in (("device/d/long", "x" * 64), ("device/dd/x", "0"), ("device-class/c/a", "1"),
                       ("device-class/c/b", "2"), ("device/d/a", "3")):
        site.ask("kv", "set", key, value)
    follows({"a": "3", "b": "2"}, "its own settings come before those of its class")
    device.send(wait_ms=25000, settings_revision=revision)
    waiting(site)
    site.ask("kv", "del", "device/d/a")
    check(device.receive().settings, "a change ends the wait")
    follows({"a": "1", "b": "2"}, "the class shows through")
    site.catalyst.kill()
    site.ask("kv", "del", "device-class/c/b")
    site.blueprint.kill()
    site.catalyst.spawn().listening()
    reply = device(settings_revision=revision, events=events(1, 1))
    check((reply.stored, reply.settings_revision, len(reply.settings)) == (1, revision, 0),
          "without Blueprint settings stay and events go on")
    site.blueprint.start()
    follows({"a": "1", "b": None}, "what was deleted meanwhile is removed")


def silence_and_trouble(running):
    site = Site(running)
    device = site.device()
    check("never  unseen" in site.ask("devices", "list").out, "not seen yet")
    device(trouble=7)
    check("trouble 7" in site.ask("devices", "list").out, "trouble is listed")
    device(trouble=7, silence_ms=1)
    wait_for("silence", lambda: site.metric('catalyst_devices{health="silent"}') == 1)
    device()
    wait_for("the last change", lambda: {"trouble": 0} in health(site))  # a reply does not wait for it
    check(health(site) == [{"trouble": 7}, {"silent": 1}, {"silent": 0}, {"trouble": 0}], "each change once")


def calls_of_one_device_are_bounded(running):
    site = Site(running)
    token = site.add()["token"]
    calls = [Device(site.port, token) for _ in range(5)]
    for n, call in enumerate(calls):
        waiting(site, n)
        call.send(wait_ms=25000)
    check(calls[0].receive() == 409, "a fifth call ends the oldest")
    check(calls[0](answers=[pb.Answer()] * 5) == calls[0](oldest=2**63) == 400, "numbers beyond the limits")
    check(calls[0](wait_ms=50).stored == 0, "a wait ends without news")


def keys(running):
    secret = running.directory("secret") + "/secret"
    with open(os.open(secret, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as f:
        f.write(bytes(range(32)).hex())
    site = Site(running, PLAIN + [f"--catalyst.devices.secret={secret}"])
    first = site.add("sensor-7", "--class", "c")
    check((first["key"][:8], first["key"][-8:], first["token"][:19], first["token"][-7:]) ==
          ("7cbc94c9", "3d4a6141", "sensor-7/1.F6np1yCt", "6iwRg0M"), "key and token are the known ones")
    refusals = [Device(site.port, t)() for t in ("", "x", first["token"][:-1])]
    check(refusals == [401] * 3, f"wrong tokens: {refusals}")
    old, new = Device(site.port, first["token"]), site.device("sensor-7")
    check(old() == 401 and new().stored == 0 and site.row("sensor-7")["class"] == "c", "a new key")
    new.send(wait_ms=25000)
    waiting(site)
    site.ask("devices", "remove", "sensor-7")
    check(new.receive() == 401 and "sensor-7" not in site.ask("groups", "list").out, "removed at once")
    check(first["token"] not in site.catalyst.tail(1000), "no token in the log")
    site.crash()
    check(site.device("sensor-7")().stored == 0 and old() == new() == 401, "added again, old keys stay void")
    site.ask("groups", "create", "commands/audit")
    for words, text in ((["add", "a/b"], "name 'a/b'"), (["add", "a" * 65], "1 to 64"),
                        (["add", "a", "--class", "?"], "class '?'"),
                        (["add", "audit"], "not that of a device"),
                        (["remove", "nobody"], "no device"), (["list", "-o", "c"], "cannot be")):
        done = dctl(site.catalyst.address, "devices", *words)
        check(done.code != 0 and text in done.err, done.err.splitlines()[0])
    site.catalyst.stop()
    done = run([a for a in site.catalyst.argv() if a != PLAIN[1]])
    check(done.code == 2 and "service.network.plaintext" in done.err + done.out, "tokens need leave")
    os.unlink(secret)
    done = run(site.catalyst.argv())
    check(done.code == 2 and "restore it" in done.err + done.out, "a lost secret is not replaced silently")


def the_port_serves_one_method(running):
    site = Site(running, PLAIN + ["--service.network.operator_loopback=never"], streams=False)
    base, proto = f"http://127.0.0.1:{site.port}", {"Content-Type": "application/proto"}
    for path in ("/metrics", "/readyz", "/events", "/grpc.health.v1.Health/Check",
                 "/draft.device.v1.DeviceAdminService/List"):
        check(processes.http(base + path)[0] == processes.http(base + path, b"", proto)[0] == 404, path)
    check(processes.http(site.catalyst.url(EXCHANGE), b"", proto)[0] == 404, "no Exchange elsewhere")
    check(processes.http(base + EXCHANGE, b"\xff", proto)[0] == 400, "a malformed request")
    check(b"16384" in processes.http(base + EXCHANGE, bytes(20000), proto)[2], "one that is too large")
    check("operator" in dctl(site.catalyst.address, "devices", "add", "d").err, "only operators add devices")


def a_thousand_wait(running):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    site, took = Site(running), []
    before = site.catalyst.server.memory()["RssAnon"]
    with client(site.catalyst.address) as c:
        add = c.channel.unary_unary("/draft.device.v1.DeviceAdminService/Add",
                                    admin_pb.AddRequest.SerializeToString, admin_pb.AddResponse.FromString)
        devices = [Device(site.port, added.result().token) for at in range(0, 1000, 50) for added in
                   [add.future(admin_pb.AddRequest(name=f"d{at + i}")) for i in range(50)]]
    check(len({d["name"] for d in site.ask("devices", "list", "-o", "json").json()}) == 1000, "all listed")
    for device in devices:
        device.send(wait_ms=25000)
    waiting(site, 1000)
    each = (site.catalyst.server.memory()["RssAnon"] - before) // 1000
    for n in range(0, 1000, 40):
        began = time.monotonic()
        processes.http(site.catalyst.url("/events/commands"), b"1", {
            "ce-specversion": "1.0", "ce-id": str(n), "ce-source": "/t", "ce-type": "t",
            "ce-subject": f"d{n}"})
        assert len(devices[n].receive().commands) == 1
        took.append(1000 * (time.monotonic() - began))
    note(f"a command takes {statistics.median(took):.1f} ms (median), at most {max(took):.1f} ms")
    for device in devices:
        device.connection.close()
    waiting(site, 0)
    check(site.catalyst.stop() == 0, "it ends well")
    check(each < 40000, f"{each} bytes of memory for each device")


main(events_are_stored_once, marks_outlive_their_events, a_full_stream_keeps_events_in_the_device,
     a_full_disk_does_too, an_older_copy_asks_again, times, commands, settings, silence_and_trouble, keys,
     no_more_commands_while_answers_cannot_be_saved, purged_commands_are_withdrawn, odd_names_and_data,
     a_restart_that_reorders_commands_repeats_none,
     marks_are_raised_from_jetstream, the_port_serves_one_method, calls_of_one_device_are_bounded,
     a_thousand_wait)
