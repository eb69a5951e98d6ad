#!/usr/bin/python3
"""What a service does with its settings for Kafka before it is let in."""
import os
import shutil
import ssl
from pathlib import Path

import lib  # noqa: F401
import kafka_broker
from certificates import Authority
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
    is_refused(running, "unless mechanism is oauthbearer", url, f"{KEY}password_secret=token")
    for pasted in "hush.eyJzdWIiOiJzaG9wIn0", "hush" + "0" * 28, "hush!":
        is_refused(running, "may be the secret itself", url, *bearer, f"{KEY}password_secret={pasted}")
    secure = url.replace("kafka", "kafka+tls")
    is_refused(running, "authorities in 'absent.pem'", secure, f"{KEY}ca=absent.pem")
    is_refused(running, "certificate 'a.pem' with the key 'a.key'", secure, f"{KEY}certificate=a.pem",
               f"{KEY}key=a.key")
    is_refused(running, "no topic takes the type 'order.*'", url, types="order.*")
    is_refused(running, "a subscription reads one", url, f"{KEY}topics=a.*=a,b.*=b", types="*")
    is_refused(running, "needs a group for ordered_by_key", url, types="*", stream="a", ordered=1)
    is_refused(running, "needs another broker", url, f"{KEY}also_subscribe={url}")
    is_refused(running, "this program needs Catalyst", url, program="drasi")


def a_refused_connection_names_its_cause(running):
    authority, context = Authority(running.directory("tls")), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("kafka", "IP:127.0.0.1", "DNS:localhost", "DNS:127.0.0.1"))
    secure = running.add(kafka_broker.Broker(context)).url
    guarded = running.add(kafka_broker.Broker(login=("me", "hush"))).url
    token = Path(running.directory("secrets"), "token")
    token.touch(0o600)
    token.write_text(" hush \r\n\r\n")
    bearer = start(running, "bearer", f"kafka://{processes.held_address()}", f"{KEY}mechanism=oauthbearer",
                   f"{KEY}password_secret=token", f"--secrets.main.url=file://{token.parent}")
    check(bearer.alive(), "white space around a token is no part of it")
    token.write_text('{"access_token": "hush"}')
    services = {"may need TLS": start(running, "plain", f"kafka://{secure}"),
                "may need a login": start(running, "nameless", f"kafka://{guarded}"),
                "must have only the token": bearer}
    for words, service in services.items():
        service.reports("publishing", words)
    check("hush" not in bearer.output(), "the token is not logged")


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


main(mistakes_refuse_the_start, a_refused_connection_names_its_cause, only_a_url_of_kafka_loads_the_plugin)
