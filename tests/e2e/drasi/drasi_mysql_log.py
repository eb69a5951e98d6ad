#!/usr/bin/python3
"""The source MySQL where MariaDB's binary log misleads: it is ahead of the tables, or very long."""
import contextlib
import socket
import struct
import subprocess
import threading

import lib  # noqa: F401
import drasi
from consumers import becomes
from e2e import Failed, check, main, processes, wait_for
from mysql_server import Mysql, Shop, secret_store

T = "MATCH (t:t) RETURN t.id AS id, t.v AS v", "SELECT id, v FROM t"
ROTATE, UPDATE_ROWS = 4, 24


class Stretcher:
    """A proxy. Once it is `armed`, the next update ends near 4 GiB, and the offsets behind it have
    wrapped around. That lasts until the file or the connection ends."""

    def __init__(self, port):
        self.listener, self.sockets, self.armed = socket.create_server(("127.0.0.1", 0)), [], False
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, args=[port], daemon=True).start()

    def accept(self, port):
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                self.sockets += [near, far]
                threading.Thread(target=self.ask, args=[near, far], daemon=True).start()
                threading.Thread(target=self.answer, args=[far, near], daemon=True).start()

    def ask(self, near, far):
        with contextlib.suppress(OSError):
            while data := near.recv(65536):
                far.sendall(data)
            far.shutdown(socket.SHUT_RDWR)

    def answer(self, far, near):
        wrapped = False
        with contextlib.suppress(OSError), far.makefile("rb") as packets:
            while head := packets.read(4):
                body = bytearray(packets.read(int.from_bytes(head[:3], "little")))
                if len(body) >= 20 and body[0] == 0 and (self.armed or wrapped):
                    offset, = struct.unpack_from("<I", body, 14)
                    if self.armed and body[5] == UPDATE_ROWS:
                        self.armed, wrapped, offset = False, True, 2**32 - 1
                    elif wrapped:
                        wrapped, offset = body[5] != ROTATE, offset + 10**6
                    struct.pack_into("<I", body, 14, offset)
                near.sendall(head + body)

    def remove(self):
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def logged_but_not_committed(shop, statements):
    """The server waits for a replica that it does not have."""
    shop.sql("SET GLOBAL rpl_semi_sync_master_timeout = 300000, rpl_semi_sync_master_wait_point = AFTER_SYNC,"
             "rpl_semi_sync_master_enabled = 1")
    with subprocess.Popen([*shop.db.client(), "-e", statements]) as client:
        try:
            yield
        finally:
            shop.sql("SET GLOBAL rpl_semi_sync_master_enabled = 0")
    check(client.returncode == 0, "it commits")


def a_snapshot_waits_for_commits(shop):
    shop.sql("XA START 'x'; INSERT INTO t VALUES (2, 2); XA END 'x'; XA PREPARE 'x'")
    shop.source("t", "u", port=shop.proxy.port, ssl="disable")
    shop.says("waits for the prepared XA transaction 'x'")
    shop.sql("XA COMMIT 'x'")
    shop.query("q", *T)
    shop.agrees("", "the first load has an XA transaction that was open")
    with logged_but_not_committed(shop, "SET binlog_row_image = MINIMAL; UPDATE t SET v = 3"):
        shop.says("has logged, but not committed")
    shop.agrees("", "a copy has the transaction that made it necessary")


def a_file_passes_4_gib(shop):
    def wraps(statements):
        shop.proxy.armed = True
        shop.sql(statements)
        wait_for("the update", lambda: not shop.proxy.armed, 90, 0.05)
    loads = shop.logged("loading")
    wraps("UPDATE t SET v = 4; INSERT INTO t VALUES (3, 4); ALTER TABLE u ADD w int")
    shop.agrees("FLUSH BINARY LOGS", "what lies beyond comes with the end of the file")
    shop.query("u", "MATCH (u:u) RETURN u.id AS id", "SELECT id FROM u")
    shop.agrees("INSERT INTO u VALUES (1, 1, 1)", "also an altered table", "u")
    wraps("UPDATE t SET v = 5")
    with contextlib.suppress(Failed):  # a wrong position would be stored by then
        wait_for("nothing", lambda: shop.rest.rows("q")[0]["v"] == 5, 1, 0.1)
    shop.proxy.remove()
    shop.agrees("INSERT INTO t VALUES (4, 6)", "after a break it goes on from before that transaction")
    check(shop.logged("loading") == loads, "without a load")


def a_large_event_ends_its_connection(shop):
    def dumps():
        return {row["Id"] for row in shop.db.rows("SHOW PROCESSLIST") if row["Command"] == "Binlog Dump"}
    before = dumps()
    shop.agrees("CREATE TABLE big (b longblob); INSERT INTO big VALUES (REPEAT('x', 9000000));"
                "UPDATE t SET v = 7", "it goes on behind an event of 9 MB")
    becomes(lambda: bool(dumps() - before), True, "with a new connection, so the buffer is freed")


def the_log_misleads(running):
    shop = Shop(Mysql(running), drasi.single(running, [secret_store(running)]))
    shop.proxy = running.add(Stretcher(shop.db.port))
    shop.sql("CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE u LIKE t; INSERT INTO t VALUES (1, 1)")
    port = processes.free_port()
    shop.source("t", port=port)
    shop.says(f"cannot connect to port {port}: Connection refused")
    a_snapshot_waits_for_commits(shop)
    a_file_passes_4_gib(shop)
    a_large_event_ends_its_connection(shop)


main(the_log_misleads)
