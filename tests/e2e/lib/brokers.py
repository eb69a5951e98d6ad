"""Where cmake/dev/brokers.sh has installed NATS, Kafka and Debezium."""
import os
import sys


def installed(name, tools):
    """The folder of that server. Without it the test is skipped."""
    folder = os.path.join(os.path.dirname(os.environ["DRAFT_FOREIGN"].rstrip("/")), "brokers", name)
    if not os.path.exists(f"{folder}/installed"):
        print(f"skipped: needs {tools}, with which ./dev test --foreign installs {name}", flush=True)
        sys.exit(77)
    return folder
