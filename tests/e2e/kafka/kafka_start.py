#!/usr/bin/python3
"""What a service does with its settings for Kafka before it has reached any."""
import os
import shutil
from pathlib import Path

import lib  # noqa: F401
from couriers import KEY, Courier, start
from e2e import check, main, processes, run


def is_refused(running, words, url, *flags, program="courier", **variables):
    service = running.add(Courier("refused", url, *flags, **variables))
    service.program = program
    done = run(service.argv(), env=service.env, cwd=service.directory)
    said = done.out + done.err
    check(done.code != 0 and words in said and "hush" not in said, words if words in said else said)


def mistakes_refuse_the_start(running):
    url = f"kafka://127.0.0.1:{processes.free_port()}"
    is_refused(running, "must be kafka://host:port", "kafka://127.0.0.1", "--check-config")
    is_refused(running, "for Kafka with kafka://", url.replace("kafka", "PLAINTEXT"), "--check-config")
    is_refused(running, "it needs a scheme", url[8:], f"{KEY}topics=*=a", "--check-config")
    is_refused(running, "must have no user, password", url.replace("//", "//shop:hush@"))
    is_refused(running, "'acks' cannot be changed", url, f"{KEY}properties=acks=1")
    is_refused(running, "No such configuration property", url, f"{KEY}properties=fetch.nothing=1")
    is_refused(running, "max.poll.interval.ms", url, f"{KEY}properties=max.poll.interval.ms=1000")
    is_refused(running, "password_secret", url, f"{KEY}user=shop", f"{KEY}password_secret=absent")
    token = Path(running.directory("secrets"), "token")
    token.touch(0o600)
    token.write_text("Bearer hush")
    bearer = f"{KEY}mechanism=oauthbearer", f"--secrets.main.url=file://{token.parent}"
    is_refused(running, "oauthbearer needs password_secret", url, *bearer)
    is_refused(running, "must have only the token", url, *bearer, f"{KEY}password_secret=token")
    is_refused(running, "ssl.ca.location", url.replace("kafka", "kafka+tls"), f"{KEY}ca=absent.pem")
    is_refused(running, "no topic takes the type 'order.*'", url, types="order.*")
    is_refused(running, "a subscription reads one", url, f"{KEY}topics=a.*=a,b.*=b", types="*")
    is_refused(running, "needs a group for ordered_by_key", url, types="*", stream="a", ordered=1)
    is_refused(running, "needs another broker", url, f"{KEY}also_subscribe={url}")
    is_refused(running, "this program needs Catalyst", url, program="drasi")


def only_a_url_of_kafka_loads_the_plugin(running):
    nobody = f"127.0.0.1:{processes.free_port()}"
    for scheme in ("http", "kafka"):
        service = start(running, scheme, f"{scheme}://{nobody}")
        maps = Path(f"/proc/{service.server.pid}/maps").read_text()
        check(("broker-kafka" in maps, "librdkafka" in maps) == (scheme == "kafka",) * 2, f"with {scheme}://")
    symbols = run(["nm", "-D", f"{processes.BIN}/../lib/draft/broker-kafka.so"]).out.split()
    check("chassis_kafka_plugin_1" in symbols, "the plugin has the symbol that services of 0.9.0 load")
    top = Path(running.directory("installed"))
    os.makedirs(top / "lib/draft")
    os.makedirs(top / "bin")
    (top / "lib/draft/broker-kafka.so").write_text("damaged")
    is_refused(running, "install the package draft-broker-kafka", f"kafka://{nobody}",
               program=shutil.copy(f"{processes.BIN}/billing_service", top / "bin"))


main(mistakes_refuse_the_start, only_a_url_of_kafka_loads_the_plugin)
