#!/usr/bin/python3
"""Each rule of monitoring/alerts.yml fires for trouble, and is silent just short of it: promtool test rules.

A row has the series of the trouble, the same series when nothing is wrong, and the labels of the alert.
A series has one value a minute: "0+60x20" begins at 0 and adds 60 twenty times. "_" is a missing one.
All rows are one test, told apart by the label `case`. So the rules must keep labels that a user adds."""
import json
import re

import lib  # noqa: F401
from e2e import check, main, processes, run

RULES = f"{processes.SOURCE}/monitoring/alerts.yml"
MINUTES = 20
DAY = 86400


class Row:
    """`series` maps a metric with labels to its values, or to (in trouble, otherwise)."""

    def __init__(self, alert, labels, series, minutes=MINUTES):
        self.alert, self.labels, self.series, self.minutes = f"Draft{alert}", labels, series, minutes

    def inputs(self, case, trouble):
        for series, values in self.series.items():
            name, *words = series.split()
            values = values[not trouble] if isinstance(values, tuple) else values
            yield {"series": selector(name, {**NODE, "case": case, **dict(w.split("=") for w in words)}),
                   "values": values if isinstance(values, str) else f"{values}+0x{self.minutes}"}

    def expectation(self, case, trouble):
        firing = f'ALERTS{{alertname="{self.alert}", alertstate="firing", case="{case}"}}'
        return {"expr": f"max without (alertname, alertstate, severity, case) ({firing})",
                "eval_time": f"{self.minutes}m",
                "exp_samples": [{"labels": selector("", self.labels), "value": 1}] if trouble else []}


def selector(name, labels):
    return name + "{" + ", ".join(f'{key}="{value}"' for key, value in labels.items()) + "}"


JOB = {"job": "draft"}
SERVICE = {**JOB, "service": "fuse"}
NODE = {**SERVICE, "instance": "a"}
SHOP = {**JOB, "name": "shop"}
GROUP = {**SERVICE, "stream": "s", "group": "g"}
TOPIC = {**SERVICE, "topic": "t", "group": "g"}
LOST = "catalyst_group_lost_total stream=s group=g"
HEALTHY, UNHEALTHY, EXPIRED = (f"blueprint_instances_{state} name=shop"
                               for state in ("healthy", "unhealthy", "expired"))
ROLE, APPLIED = "chassis_consensus_role", "chassis_consensus_applied_index"
USED, LIMIT = "chassis_consensus_store_used_bytes", "chassis_consensus_store_limit_bytes"
FREE, RESERVE = "chassis_disk_free_bytes", "chassis_disk_reserve_bytes"
CALLS, PERSIST = "draft_rpc_server_handled_total method=M", "chassis_consensus_persist_seconds_bucket"
BEHIND = "catalyst_group_behind_seconds stream=s group=g"
ACCESS_TOKEN = "blueprint_access_token_not_after_seconds token=t"
BACKUP_PERIOD = "blueprint_backup_period_seconds"
REQUESTS, HANDLED = "fuse_route_requests_total route=r", "chassis_broker_handled_total subscription=s"
STARTED, ENDED = "process_start_time_seconds", "chassis_unclean_end_timestamp_seconds"
MEMORY = "chassis_anonymous_memory_bytes"
BLIP = "0+0x19 1"  # too short for an alert
ONCE = "3+0x10 4+0x9"
LINKED = "chassis_consensus_peer_connected"
WAIT, RUNNING, PAUSED, ATTEMPTS = (f"draco_extension_{name} extension=pdf"
                                   for name in ("oldest_seconds", "running", "paused", "attempts_total"))


def machine(up):
    """The machine h1, beside one that lives."""
    return {"up instance=h1:1 service=blueprint": up, "up instance=h1:2": up, "up instance=h2:2": 1}


ROWS = [
    Row("MachineDown", {**JOB, "host": "h1"}, {**machine(0), "up instance=h1:2": (0, 1)}),
    # Blueprint has forgotten its processes; it never had any.
    Row("MachineDown", {**JOB, "host": "h1"}, {**machine(0), "up instance=h1:2": ("0 0 stale", "_")}),
    # What follows from a dead machine is left out, but no more than that.
    Row("InstanceDown", {**SERVICE, "instance": "h1:2"},
        {**machine(0), "up instance=h1:1 service=blueprint": (1, 0)}),
    Row("InstanceUnhealthy", SHOP, {**machine(0), ROLE: 3, HEALTHY: 2, UNHEALTHY: (2, 1)}),
    Row("InstanceEjected", {**SERVICE, "target": "shop"},
        {**machine((1, 0)), "draft_rpc_client_endpoints target=shop state=ejected": 1}),
    Row("NodeDisconnected", {**SERVICE, "peer": "c"}, {**machine((1, 0)), ROLE: 3, f"{LINKED} peer=c": 0}),
    Row("LinkDown", {**JOB, "peer": "c"},
        {ROLE: 3, f"{LINKED} peer=c": (1, 0), f"{ROLE} instance=b": 1, f"{LINKED} peer=c instance=b": 0,
         "chassis_consensus_has_leader instance=b": 1}),
    Row("CheckFailing", {**NODE, "check": "disk_space"},
        {"chassis_check_state check=disk_space": 1, "chassis_check_state check=registry": 1,
         FREE: (101, 100), RESERVE: 100}),
    Row("PlatformDown", SERVICE, {"up": 0, "up instance=b": (0, 1), "up instance=c service=shop": 0}),
    # Stopped in order, and followed by another or not.
    Row("PlatformDown", SERVICE, {"up": "1 1 stale", "up instance=b": ("_ 1 stale", "_x5 1+0x15")}),
    Row("ServiceDown", SHOP, {ROLE: 3, HEALTHY: (0, 1), UNHEALTHY: 1, EXPIRED: 0}),
    # The numbers of a follower do not count.
    Row("ServiceDown", SHOP, {ROLE: (3, 1), HEALTHY: 0, UNHEALTHY: 0, EXPIRED: 1}),
    # Forgotten after it has expired, or stopped in order after it was unhealthy.
    Row("ServiceDown", SHOP, {ROLE: 3, HEALTHY: "1 0 0 stale", UNHEALTHY: ("0 0 0 stale", "0 1 1 stale"),
                              EXPIRED: ("0 1 1 stale", "0 0 0 stale")}),
    # Forgotten, and back or not.
    Row("ServiceDown", SHOP, {ROLE: 3, HEALTHY: ("1 0 0 stale", "1 0 0 stale _x10 1+0x6"),
                              EXPIRED: ("0 1 1 stale", "0 1 1 stale _x10 0+0x6")}),
    Row("InstanceUnhealthy", SHOP, {ROLE: 3, HEALTHY: 2, UNHEALTHY: (1, BLIP)}),
    Row("InstanceDown", NODE, {"up": (0, "1+0x19 0"), "up job=node": 0}),
    Row("NotRegistered", NODE, {"chassis_registry_registered": (0, 1),
                                "chassis_registry_registered service=blueprint": 0}),
    Row("CheckFailing", {**NODE, "check": "log"}, {"chassis_check_state check=log": (1, BLIP)}),
    Row("CallsFailing", SERVICE, {f"{CALLS} code=OK": "0+90x20", f"{CALLS} code=NOT_FOUND": "0+10x20",
                                  f"{CALLS} code=INTERNAL instance=b": ("0+6x20", "0+5x20")}),
    Row("CallsRefused", NODE, {"draft_rpc_server_refused_total": ("0+1x20", 7)}),
    Row("CallsRefused", NODE, {"chassis_check_state check=overload": (1, 0),
                               "chassis_check_state check=log": 1}),
    Row("InstanceEjected", {**SERVICE, "target": "shop"},
        {"draft_rpc_client_endpoints target=shop state=ejected": (1, BLIP),
         "draft_rpc_client_endpoints target=shop state=used": 2,
         "draft_rpc_client_endpoints target=shop state=former": 1}),
    Row("VersionsDiffer", SERVICE, {"chassis_build_info version=1 chassis_version=1": 1,
                                    "chassis_build_info version=1 chassis_version=2 instance=c": 1,
                                    "chassis_build_info version=2 instance=b": (1, "_x10 1+0x52")}, 62),
    Row("DiskLow", NODE, {FREE: (199, 200), RESERVE: 100}),
    Row("DiskLow", NODE, {FREE: (101, 100), RESERVE: 100}),
    Row("DiskFull", NODE, {FREE: (100, 101), RESERVE: 100}),
    Row("DiskFull", NODE, {FREE: (100, "101+0x19 100"), RESERVE: 100}),
    Row("CertificateExpiring", {**NODE, "file": "f"},
        {"chassis_certificate_not_after_seconds file=f": (13 * DAY, 15 * DAY)}),
    Row("CertificateRefused", {**NODE, "file": "f"}, {"chassis_certificate_refused file=f": (1, BLIP)}),
    Row("AcmeFailing", {**SERVICE, "state": "failed"},
        {"fuse_certificates state=failed": (1, 0), "fuse_certificates state=valid": 3}),
    Row("AcmeExpiring", {**SERVICE, "host": "h"},
        {"fuse_certificate_not_after_seconds host=h": (DAY, 3 * DAY)}),
    Row("AcmeExpiring", {**SERVICE, "host": "h"},
        {"fuse_certificate_not_after_seconds host=h": DAY // 2,
         "fuse_certificate_not_before_seconds host=h": (-2 * DAY, -DAY // 2)}),
    Row("AccessTokenExpiring", {**SERVICE, "token": "t"}, {ACCESS_TOKEN: (13 * DAY, 15 * DAY)}),
    Row("AccessTokenExpiring", {**SERVICE, "token": "t"}, {ACCESS_TOKEN: (-6 * DAY, -8 * DAY)}),
    Row("IssuedCertificateExpiring", {**SERVICE, "holder": "h"},
        {"blueprint_certificate_not_after_seconds holder=h": (13 * DAY, 15 * DAY)}),
    Row("AgentTokenExpiring", {**SERVICE, "token": "t"},
        {"draco_agent_token_not_after_seconds id=1 token=t": (13 * DAY, 15 * DAY)}),
    Row("BackupOld", SERVICE, {"blueprint_backup_time_seconds": (-2 * DAY, -DAY), BACKUP_PERIOD: DAY}),
    Row("BackupFailed", {**SERVICE, "machine": "m"},
        {"blueprint_backup_failed_time_seconds machine=m": (-DAY, -2 * DAY), BACKUP_PERIOD: DAY}),
    Row("ClockOff", NODE, {"chassis_time_seconds": ("2+60x20", "0.5+60x20")}),
    Row("ClockOff", NODE, {"chassis_time_seconds": ("-2+60x20", "-0.5+60x20")}),
    Row("NoLeader", SERVICE, {"chassis_consensus_has_leader": 0,
                              "chassis_consensus_has_leader instance=b": (0, 1)}),
    Row("NodeDisconnected", {**SERVICE, "peer": "c"},
        {ROLE: 3, "chassis_consensus_peer_connected peer=c": (0, 1),
         f"{ROLE} instance=b": 1, "chassis_consensus_peer_connected peer=c instance=b": 0}),
    Row("NodeStuck", NODE, {APPLIED: (500, "0+9x20"), f"{APPLIED} instance=b": "500+9x20"}),
    Row("NodeStuck", NODE, {APPLIED: (499, 500), f"{APPLIED} instance=b": 500}),
    Row("StoreFilling", NODE, {USED: (81, 80), LIMIT: 100}),
    Row("StoreFilling", NODE, {USED: (89, 90), LIMIT: 100}),
    Row("StoreFull", NODE, {USED: (90, 89), LIMIT: 100}),
    Row("StoreFull", NODE, {USED: 86, LIMIT: 100, "chassis_consensus_store_room": (1, 0)}),
    Row("FrequentElections", SERVICE, {"chassis_consensus_elections_total": ("0+1x20", ONCE)}),
    Row("SlowDisk", NODE, {f"{PERSIST} le=0.1": ("0+98x20", "0+100x20"), f"{PERSIST} le=1": "0+100x20",
                           f"{PERSIST} le=+Inf": "0+100x20"}),
    Row("GroupBehind", GROUP, {BEHIND: ("0+30x20", "0+14x20")}),
    Row("GroupBehind", GROUP, {BEHIND: ("900-1x20", "900-35x20")}),
    Row("GroupBehind", GROUP, {BEHIND: 900, "catalyst_group_webhook_blocked stream=s group=g": (0, 1)}),
    Row("GroupLostEvents", GROUP, {LOST: (ONCE, 3)}),
    Row("DeadLetters", GROUP, {"catalyst_group_dead_letters_total stream=s group=g": (ONCE, 3)}),
    Row("WebhookBlocked", GROUP, {"catalyst_group_webhook_blocked stream=s group=g": (1, "_x19 1 1")}),
    Row("SitesSilent", {**SERVICE, "kind": "silent"}, {"catalyst_site_findings kind=silent": (3, BLIP)}),
    Row("SitesInTrouble", {**SERVICE, "kind": "behind"},
        {"catalyst_site_findings kind=behind": (1, BLIP), "catalyst_site_findings kind=unseen": 1}),
    Row("SitesLostEvents", {**SERVICE, "kind": "lost"}, {"catalyst_site_findings kind=lost": (1, 0)}),
    Row("SiteKeyUsedTwice", {**SERVICE, "kind": "twice"}, {"catalyst_site_findings kind=twice": (1, 0)}),
    Row("RouteUnusable", {**SERVICE, "route": "r"}, {"fuse_route_unusable route=r": (1, "1+0x18 stale")}),
    Row("RouteFailing", {**SERVICE, "route": "r"},
        {"fuse_route_errors_total route=r": ("0+6x20", "0+4x20"), REQUESTS: "0+10x20"}),
    Row("RouteFailing", {**SERVICE, "route": "r"},
        {"fuse_route_errors_total route=r": "0+9x20", REQUESTS: "0+9x20",
         "fuse_route_unusable route=r": (0, 1)}),
    Row("MethodFailing", {**JOB, "service": "shop", "method": "M"},
        {f"{CALLS} service=shop code=INTERNAL": ("0+6x20", "0+4x20"),
         f"{CALLS} service=shop code=OK": "0+5x20"}),
    Row("SubscriptionFailing", {**SERVICE, "subscription": "s"},
        {f"{HANDLED} result=failed": ("0+6x20", "0+4x20"), f"{HANDLED} result=ok": "0+5x20"}),
    Row("SubscriptionLostEvents", SERVICE, {"chassis_broker_gaps_total": (ONCE, 3)}),
    Row("SubscriptionDeadLetters", SERVICE, {"chassis_broker_dead_letters_total": (ONCE, 3)}),
    # Counted before the first scrape of a process that is new, or that is not.
    *(Row(f"Subscription{alert}", SERVICE, {f"chassis_broker_{name}_total": 1, STARTED: (1, -3600)})
      for alert, name in (("LostEvents", "gaps"), ("DeadLetters", "dead_letters"))),
    # Catalyst has the alert for a loss in one of its groups, but not for one on Kafka at the same time.
    Row("SubscriptionLostEvents", SERVICE,
        {"chassis_broker_gaps_total": ONCE, f"{LOST} service=catalyst instance=b": (3, ONCE)}),
    Row("SubscriptionLostEvents", SERVICE,
        {"chassis_broker_gaps_total": ONCE, f"{LOST} service=catalyst instance=b": ONCE,
         "chassis_broker_connected": (1, "_")}),
    Row("SubscriptionSkippedBacklog", TOPIC,
        {"chassis_broker_skipped_backlog_events topic=t group=g": (9, 0)}),
    # A filter may skip all of a busy topic.
    Row("SubscriptionBehind", TOPIC, {"chassis_broker_partitions_behind topic=t group=g": (1, BLIP),
                                      "chassis_broker_lag_events topic=t group=g": 40,
                                      "chassis_broker_received_total": 0}),
    Row("HandlerHanging", {**JOB, "service": "shop", "handler": "M"},
        {"chassis_handler_hanging service=shop handler=M": (1, BLIP)}),
    Row("Crashing", {**SERVICE, "cause": "killed"}, {"chassis_unclean_ends cause=killed": (5, 4), ENDED: 1}),
    Row("Crashing", {**SERVICE, "cause": "crashed"},
        {"chassis_unclean_ends cause=crashed": 1, ENDED: (1, -3600)}),
    # A leak, against a small process, a cache that fills, and rising peaks that are freed.
    *(Row("MemoryGrowing", NODE, {MEMORY: ("3e7+5e6x60", well)}, 60)
      for well in ("3e7+1e6x60", "3e7+2e7x15 33e7+0x45", " ".join(f"2e8+{n}e7x9" for n in range(1, 8)))),
    Row("NodeRepaired", NODE, {"chassis_data_lost_timestamp_seconds": (1, 0)}),
    Row("RouteQuarantined", SERVICE, {"fuse_xds_quarantines": (1, BLIP)}),
    Row("ProxyBehind", NODE, {"fuse_proxies_behind": (1, BLIP)}),
    Row("ProxyDisconnected", SERVICE, {"fuse_proxies_disconnected": (1, BLIP)}),
    Row("DeadExecutions", SERVICE, {"draco_dead_total": (ONCE, 3)}),
    Row("ExecutionsWaiting", {**SERVICE, "extension": "pdf"},
        {WAIT: "0+60x20", RUNNING: (0, 1), PAUSED: 0, ATTEMPTS: 7}),
    Row("ExecutionsWaiting", {**SERVICE, "extension": "pdf"},
        {WAIT: "0+60x20", RUNNING: 0, PAUSED: 0, ATTEMPTS: (7, "0+1x20")}),
    Row("ExecutionsWaiting", {**SERVICE, "extension": "pdf"},
        {WAIT: (3601, 3600), RUNNING: 0, PAUSED: 1, ATTEMPTS: 7}),
    Row("ScheduleMissed", SERVICE, {"draco_schedule_misses_total": (ONCE, 3)}),
    Row("DeadChanges", {**SERVICE, "source": "s"}, {"drasi_dead_total source=s": (ONCE, 3)}),
    Row("TimersWaiting", {**SERVICE, "source": "s"}, {"drasi_timers_waiting_seconds source=s": (31, 30)}),
    Row("QueryFailed", {**SERVICE, "query": "q"}, {"drasi_query_failed query=q": (1, "1+0x18 stale")}),
]


def read(path):
    with open(path, encoding="utf-8") as f:
        return f.read()


def each_alert_fires_and_is_silent(running):
    rules = dict(re.findall(r"- alert: (\w+)\n(.*?description: [^\n]*)", read(RULES), re.S))
    check(set(rules) == {row.alert for row in ROWS}, f"each of {len(rules)} alerts has a row")
    for row in ROWS:
        missing = set(re.findall(r"\$labels\.(\w+)", rules[row.alert])) - set(row.labels)
        if missing:
            check(False, f"the texts of {row.alert} use labels that it does not have: {missing}")
    page = read(f"{processes.SOURCE}/docs/reference/findings.md")
    documented = dict(re.findall(r"`(Draft\w+)` \((\w+)\)", page))
    check(documented == {name: re.search(r"severity: (\w+)", rule)[1] for name, rule in rules.items()},
          "and is in the reference, with its severity")
    check_rows(running, ROWS, "1m")


def a_slow_leak_raises_its_alert(running):
    """These series have one value an hour."""
    check_rows(running, [Row("MemoryGrowing", NODE, {MEMORY: ("2e8+1e6x30", well)}, 30 * 60)
                         for well in ("2e8+5e5x30", "2e8+0x15 4e8+0x15")], "1h")


def check_rows(running, rows, interval):
    path = running.directory("alerts") + "/tests.json"
    cases = [(row, f"{n}-{trouble}", trouble) for n, row in enumerate(rows) for trouble in (True, False)]
    test = {"interval": interval, "input_series": [s for row, *case in cases for s in row.inputs(*case)],
            "promql_expr_test": [row.expectation(*case) for row, *case in cases]}
    with open(path, "w", encoding="utf-8") as f:
        json.dump({"rule_files": [RULES], "evaluation_interval": interval, "tests": [test]}, f)
    done = run(["promtool", "test", "rules", path], seconds=300)
    check(done.code == 0, f"promtool agrees with {len(cases)} expectations {done.err}")


main(each_alert_fires_and_is_silent, a_slow_leak_raises_its_alert)
