#!/usr/bin/python3
"""WebSockets whose clients are slow, silent or gone, and a service that stops."""
import contextlib
import fcntl
import os
import select
import socket
import struct
from termios import TIOCOUTQ

import lib  # noqa: F401
from e2e import check, main, processes, wait_for
from raw_websocket import BINARY, CLOSE, PING, PONG, TEXT, Socket, close_frame, frame

PATHS = "/worker", "/queue", "/loop"
CUTS = 'draft_rpc_server_cut_off_total{reason="%s"}'


def start(running, *flags):
    service = running.service("sockets_service", flags)
    return service, service.ports["http"]


def await_calls(service, n):
    wait_for(f"{n} calls", lambda: service.metric("draft_rpc_server_in_flight") == n, 60)


def publish(service, data):
    return int(processes.http(service.url("/publish/all"), data, seconds=60)[2])


def is_slowed_down(s, data):
    """Repeats the data until the connection takes no more, or up to 64 MB."""
    sent = 0
    while sent < 64e6 and select.select([], [s.socket], [], 0.5)[1]:
        sent += s.socket.send(data[sent % len(data):])
    return sent < 64e6


def reset(s):
    s.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    s.close()


def a_stop_closes_with_1001(running):
    service, port = start(running, "--service.drain_grace=10m")
    polite, silent = ([Socket(port, path) for path in PATHS] for _ in range(2))
    busy = Socket(port, "/worker").say("!many 1000000 /worker")
    busy.receive()
    service.server.process.terminate()
    for s in polite:
        check(s.receive_close() == 1001, "an idle socket")
        s.send(close_frame(1001))
    while isinstance(got := busy.receive_close(), tuple):
        processes.pause(0.001)
    check(got == 1001, "one whose handler never stops sending")
    check(service.server.ends_within(60) and service.stop() == 0, "silent clients hold up no stop")
    check([s.receive_close() for s in silent] == [1001] * 3, "they are told too")


def waiting_messages_are_handled_or_reported(running):
    service, port = start(running, "--service.drain_grace=10m")
    lost = Socket(port, "/pinged", early=frame(TEXT, b"!hold") + frame(TEXT, b"a"))
    check(lost.receive() == (TEXT, b"held"), "a message waits for its handler")
    reset(lost)
    wait_for("a warning", lambda: "before all its messages were handled" in service.output())
    s = Socket(port, "/worker?do=resume", early=frame(TEXT, b"a") + frame(TEXT, b"!work 500") * 8)
    check(s.receive() == (TEXT, b"a") and service.stop() == 0, "the service stops")
    check(service.output().count('"worked"') == 8, "after it has handled what had arrived")


def messages_outlast_their_connection(running):
    service, port = start(running)
    log = Socket(port, "/?do=subscribe+closed")
    for path in PATHS:
        for end, code in (close_frame(1000), 1000), (b"", 1006):
            s = Socket(port, path).say("!hold")
            check(s.receive() == (TEXT, b"held"), "its handler is busy")
            s.send(frame(BINARY, bytes(200)) * 200 + end)  # more than the service reads ahead
            wait_for("that all has arrived", lambda: fcntl.ioctl(s.socket, TIOCOUTQ, bytes(4)) == bytes(4))
            reset(s)
            resumer = Socket(port, "/?do=resume")
            check(log.receive() == (TEXT, b"%d after 201" % code), f"{path}: all are handled, then {code}")
            resumer.close()
            log.receive()
    await_calls(service, 1)


def a_stop_waits_for_a_message_that_still_arrives(running):
    service, port = start(running, "--service.drain_grace=10m")
    message = frame(TEXT, b"!work 1".ljust(100))
    s = Socket(port, "/worker", early=message[:20])
    service.server.process.terminate()
    check(s.receive_close() == 1001, "the service stops")
    for byte in message[20:]:
        s.send(bytes([byte]))
        processes.pause(0.025)
    check(service.server.ends_within(60) and '"worked"' in service.output(), "the message is handled")


def messages_of_a_slow_subscriber_are_handled(running):
    service, port = start(running)
    log = Socket(port, "/?do=subscribe+closed")
    s = Socket(port, "/worker?do=subscribe+all",
               early=frame(TEXT, b"!hold") + frame(TEXT, b"!work 1") * 5 + close_frame(1000))
    check(s.receive() == (TEXT, b"held"), "five wait for their handler")
    wait_for("its cut", lambda: publish(service, bytes(400000)) == 0, 60)
    while isinstance(s.receive_close(), tuple):
        pass
    Socket(port, "/?do=resume").close()
    wait_for("its end", lambda: log.receive() == (TEXT, b"1013 after 6"))
    check(service.output().count('"worked"') == 5, "none is lost")


def pings_find_a_silent_client(running):
    service, port = start(running)
    reader = Socket(port, "/pinged?do=many+8")
    silent = Socket(port, "/pinged")
    check(silent.receive(skips=None) == (PING, b"") and silent.receive() is None, "it is pinged, and cut off")
    check(service.metric(CUTS % "ping") >= 1, "that is counted")
    check(all(reader.receive() for _ in range(8)) and reader.say("a").receive() == (TEXT, b"a"),
          "one whose ping waits behind unread messages stays")


def both_directions_have_back_pressure(running):
    service, port = start(running)
    for path in PATHS:
        s = Socket(port, path).say(f"!many 600 {path}")
        numbers = [int(s.receive()[1][:8].rstrip(b"\0")) for _ in range(600)]
        check(numbers == list(range(600)), f"{path}: ten times the queue arrives in order")
        check(s.say("!hold").receive() == (TEXT, b"held"), "the handler holds its socket")
        s.send(frame(PING))
        check(s.receive() == (PONG, b""), "a ping is answered meanwhile")
        check(is_slowed_down(s, frame(BINARY, bytes(60000))), "its client cannot go on sending")
        Socket(port, "/?do=resume").close()
        check(s.receive() == (BINARY, bytes(60000)), "until it resumes")
        check(is_slowed_down(Socket(port, path), frame(BINARY, bytes(60000))), "nor one that reads no echo")
    s.close()
    check(is_slowed_down(Socket(port, "/queue"), frame(PING, bytes(125)) * 500), "nor one that reads no pong")
    await_calls(service, 0)


def a_slow_subscriber_holds_up_nobody(running):
    service, port = start(running)
    s = Socket(port, "/queue?do=subscribe+all").say("!burst 50")
    check(all(s.receive()[0] == BINARY for _ in range(50)), "a burst may exceed the queue")
    s.close()
    await_calls(service, 0)
    slow, quick = (Socket(port, "/?do=subscribe+all") for _ in range(2))
    taken, log = [], Socket(port, "/?do=log")
    while publish(service, data := b"%08d" % len(taken) * 50000) == 2:
        assert quick.receive() == (BINARY, data) and len(taken) < 200
        taken.append((BINARY, data))
    check(quick.receive() == (BINARY, data), "the quick one gets everything")
    check([slow.receive() for _ in taken] == taken and slow.receive_close() == 1013,
          f"the slow one gets the first {len(taken)}, and then 1013")
    check(service.metric(CUTS % "reading") == 1, "that is counted")
    wait_for("its record, from a sink that publishes", lambda: b"does not keep up" in log.receive()[1])


def a_short_handler_needs_no_worker_and_may_block(running):
    _, port = start(running, "--service.network.threads=1")
    s = Socket(port, "/worker")

    def runs_on_worker():
        return s.say("!thread").receive()[1].startswith(b"worker")

    check(runs_on_worker(), "the first message goes to a worker")
    wait_for("one on the connection's thread", lambda: not all(runs_on_worker() for _ in range(100)))
    s.say("!many 2000 /worker").receive()
    check(Socket(port, "/queue").say("a").receive() == (TEXT, b"a"), "others are served while it waits")
    check(all(s.receive() for _ in range(1999)) and runs_on_worker(), "then the route goes back to workers")


def subscribers_share_a_message_and_need_no_thread(running):
    service, port = start(running, "--service.limits.call_bytes=8MiB", "--service.limits.connections=101")
    sockets = [Socket(port, "/queue?do=subscribe+all") for _ in range(100)]
    check(len(os.listdir(f"/proc/{service.server.pid}/task")) < 20 + os.cpu_count(), "they have no threads")
    data = os.urandom(500000)
    check(publish(service, data) == 100 and all(s.receive() == (BINARY, data) for s in sockets),
          "six times the memory limit is delivered")
    sockets += [Socket(port, "/queue") for _ in range(2)]
    check(sockets[-1].status == 503, "the limit of connections holds")
    check(processes.http(service.url("/"))[2] == b"a page", "but sockets do not lock out the page")
    sockets[0].close()
    wait_for("a place for another", lambda: Socket(port, "/queue").status == 101)


def half_sent_messages_give_way(running):
    service, port = start(running, "--service.limits.call_bytes=8MiB")
    message = frame(BINARY, bytes(3900000))
    stalled = [Socket(port, "/worker") for _ in range(3)]
    for s in stalled:
        s.send(message[:-1])
    wait_for("two cuts", lambda: (service.metric(CUTS % "memory") or 0) >= 2)
    for s in stalled:
        s.socket.shutdown(socket.SHUT_WR)
    check([s.receive_close() for s in stalled].count(1013) >= 2, "one does not fit, and one is too slow")
    await_calls(service, 0)
    check(Socket(port, "/worker", early=message).receive()[0] == BINARY, "their memory is free again")


def clients_leave_at_any_moment(running):
    service, port = start(running)
    log = Socket(port, "/?do=subscribe+closed")
    for path in PATHS:
        s = Socket(port, path)
        s.send(frame(TEXT, b"!publish " + b"a" * 200) * 200 + close_frame(1000))
        s.close()
        check(log.receive() == (TEXT, b"1000 after 200"), f"{path}: all that was sent before is handled")
    log.close()
    endings = [b"", frame(TEXT, b"!finish"), frame(TEXT, b"!fail 13"), frame(TEXT, b"!close 1000"),
               frame(CLOSE), frame(3), frame(BINARY, bytes(9000))[:-1], frame(TEXT, b"!many 1000 /worker")]
    for _ in range(3):
        sockets = [(Socket(port, path + "?do=subscribe+all"), end) for path in PATHS for end in endings]
        for s, end in sockets:
            with contextlib.suppress(ConnectionError):
                s.send(frame(TEXT, b"!publish a") * 5 + end)
            s.close()
    await_calls(service, 0)
    check(publish(service, b"a") == 0, "no call and no subscriber is left")


main(a_stop_closes_with_1001, pings_find_a_silent_client, both_directions_have_back_pressure,
     a_slow_subscriber_holds_up_nobody, subscribers_share_a_message_and_need_no_thread,
     half_sent_messages_give_way, clients_leave_at_any_moment, a_short_handler_needs_no_worker_and_may_block,
     waiting_messages_are_handled_or_reported, a_stop_waits_for_a_message_that_still_arrives,
     messages_of_a_slow_subscriber_are_handled, messages_outlast_their_connection)
