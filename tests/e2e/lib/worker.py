"""Load beside a test."""
import threading

from e2e import Client, Failed


class Worker(threading.Thread):
    """A thread that repeats `step` until told to stop; what ends it otherwise is kept."""

    def __init__(self, addresses=()):
        super().__init__(daemon=True)
        self.clients = [Client(a) for a in addresses]
        self.stopping = threading.Event()
        self.error = None
        self.turn = 0
        self.stream = None  # cancelled at the end

    def run(self):
        try:
            while not self.stopping.is_set():
                self.step()
        except BaseException as error:  # pylint: disable=broad-except
            self.error = error

    def client(self):
        return self.clients[self.turn % len(self.clients)]

    def finish(self):
        self.stopping.set()
        if self.stream:
            self.stream.cancel()
        self.join(30)
        if self.is_alive():
            raise Failed(f"{type(self).__name__} hangs")
        for c in self.clients:
            c.close()
        if self.error:
            raise self.error
