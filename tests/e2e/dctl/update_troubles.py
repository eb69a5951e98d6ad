#!/usr/bin/python3
"""dctl machine pull with outages, portals, bad certificates, and ports that change hands."""
import json
import socket
import ssl
from pathlib import Path

import lib  # noqa: F401
import hosts
from certificates import Authority
from e2e import check, main
from follower import Board

hosts.enter()


def site_board(running):
    board = Board(running)
    with open("/etc/passwd", "a", encoding="ascii") as passwd:
        passwd.write("draft:x:0:0::/:/bin/false\n")
    return board


def reports(state, reason=""):
    result = json.loads(Path("/var/lib/draft/updates/result").read_text("utf-8"))
    check(result["state"] == state and (reason in result["reason"] if reason else not result["reason"]),
          f"the centre is told: {result}")


def an_outage_is_no_refusal_but_a_bad_certificate_is(running):
    board = site_board(running)
    p, server = board.project, board.server
    p.publish(1, libraries=None)
    server.instead = [(200, b"<html>Please top up</html>")]
    board.refuses("is not the file")
    check([part.stat().st_size for part in Path("/var/lib/draft/blobs/sha256").glob("*.part")] == [1 << 20],
          "what has arrived is kept")
    server.instead = [(500, b"")]
    board.ok("pull")
    for server.status in (503, 429, 408):
        board.refuses(f"status {server.status}", "pull", "--scheduled", code=4)
    reports("applied", "unreachable for less than an hour")
    server.repair()
    board.ok("pull", "--scheduled")
    reports("applied")

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*Authority(str(p.folder)).issue("stranger"))
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    board.refuses("certificate", "pull", "--from", f"{server.url.replace('http', 'https')}/field")
    reports("refused", "certificate")


def ports_change_hands(running):
    board = site_board(running)
    p = board.project
    p.publish(2)
    board.ok("pull")
    p.publish(2, services=("second",), config="service.entrypoint: http://127.0.0.1:1\n", ready_within="1s")
    check(board.machine("pull").code == 1 and list(board.running()) == ["echo@1"],
          "a dropped service returns if its successor fails")
    p.publish(2, services=("second",))
    board.ok("pull")
    check(list(board.running()) == ["second@3"], "a renamed service keeps its port")
    p.publish(2, services=("echo", "second"))
    board.ok("pull")
    check(set(board.running()) == {"echo@4", "second@4"}, "a service moves, and another takes its port")

    p.publish(2, services=("echo",), config="service.env: other\n")
    board.ok("pull")
    board.ok("rollback", "echo", "--foreground")
    board.ok("pull")
    reports("rolled back")

    with socket.create_server(("0.0.0.0", 8100)):
        p.publish(2, services=("second", "echo"))
        check(board.machine("pull").code == 1 and [name[:5] for name in board.running()] == ["echo@"],
              "a service that fails on its new port gets the old one back")
    board.ok("pull", "--retry")
    check(len(board.running()) == 2, "and the update can be tried again")


def a_board_starts_nothing_without_its_data(running):
    def lose(files):
        Path("/var/lib/draft/apps/echo/data/readings.db").write_text("7")
        board.ok("pull")
        board.stop_units()
        hosts.shell(f"rm -r /run/draft /run/systemd/system/* /var/lib/draft/apps/{files}")

    board = site_board(running)
    p = board.project
    p.publish(1)
    board.ok("pull")
    lose("echo/data/*")
    board.refuses("data of echo are missing", "resume")
    p.publish(2)
    board.refuses("data of echo are missing")
    reports("refused", "data of echo are missing")
    p.publish(2, "--leave-data")
    board.ok("pull")
    lose("echo")
    board.refuses("data of echo are missing")  # the option was for the first loss
    board.ok("resume", "echo", "--leave-data")
    board.ok("pull")

    Path("/var/lib/draft/apps/echo/data/main.sqlite").write_text("rows")
    p.publish(2, config="databases.main.url: sqlite:other.db\n")
    board.refuses("has its data in main.sqlite")


main(an_outage_is_no_refusal_but_a_bad_certificate_is, ports_change_hands,
     a_board_starts_nothing_without_its_data)
