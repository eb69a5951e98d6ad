"""A proxy that cuts, silences or redirects connections."""
import socket
import threading


class Cable:
    """A proxy on loopback. `cut_after` is a text: once a client has sent it, the server gets it, and the
    connection ends in the place of the answer."""

    def __init__(self, port):
        self.target, self.cut_after, self.silent, self.forgotten = port, None, False, set()
        self.listener, self.clients = socket.create_server(("127.0.0.1", 0)), []
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:
                return
            self.clients.append(client)
            try:
                server, cut = socket.create_connection(("127.0.0.1", self.target)), threading.Event()
            except OSError:  # the server is being restarted
                client.close()
                continue
            for ends in ((client, server, True), (server, client, False)):
                threading.Thread(target=self.carry, args=(*ends, cut), daemon=True).start()

    def carry(self, source, sink, asks, cut):
        try:
            while (data := source.recv(1 << 16)) and source not in self.forgotten:
                if asks and self.cut_after and self.cut_after in data:
                    self.cut_after = None
                    cut.set()
                elif not asks and cut.is_set():
                    break
                if not self.silent:
                    sink.sendall(data)
        except OSError:
            pass
        for end in (source, sink):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def forget(self):
        """As a machine that has restarted: the open connections end when they next send."""
        self.forgotten = set(self.clients)

    def remove(self):
        self.listener.close()
