"""The part of draco_drasi.py with a source Debezium on Kafka, which is the scripted broker."""
import kafka_broker
from consumers import becomes, says
from debezium import add, event
from e2e import check

TOPICS = ["erp", "erp.shop.items"]
MYSQL = {"connector": "mysql", "schema": None, "table": "items", "file": "log.000001"}


def change(broker, v, pos):
    add(broker, {"id": 1}, event("c", {"id": 1, "v": v}, pos=pos, **MYSQL), TOPICS[1])


def start_broker(running):
    """The last message of each topic says nothing of its table, so only what is stored can."""
    broker = running.add(kafka_broker.Broker())
    for ddl in ("ALTER TABLE items ADD FOREIGN KEY (a) REFERENCES b (a) ON DELETE CASCADE", "DROP VIEW c"):
        add(broker, None, {"source": MYSQL, "ddl": ddl, "tableChanges": []}, TOPICS[0])
    change(broker, "new", 100)
    change(broker, None, 200)
    return broker


def store(running, api):
    """Returns whether this release stores positions."""
    api.source("erp", "Debezium", brokers=[start_broker(running).url], topics=TOPICS)
    api.query("items", "MATCH (i:items) WHERE i.v <> 'old' RETURN i.v AS v", ["erp"])
    return api.node.metric("chassis_consensus_cluster_version") >= 9


def go_on(running, api, has_positions):
    broker, before = start_broker(running), api.status("sources", "erp")["changes"]
    api.source("erp", "Debezium", brokers=[broker.url], topics=TOPICS)
    if has_positions:
        says(api, "continuousQueries", "items", "may miss cascades in 'items'")
        says(api, "continuousQueries", "items", "ignores case in MySQL")
    else:
        change(broker, None, 250)
    change(broker, "new", 100)
    change(broker, "paid", 300)
    becomes(lambda: api.rows("items"), [{"v": "paid"}], "a source on Kafka goes on")
    check(api.status("sources", "erp")["changes"] == before + 2 - has_positions,
          "without a load, and it skips a repeated event")
    add(broker, {"id": 1}, event("c", {"id": 1}, table="added"), "added")
    api.source("erp", "Debezium", brokers=[broker.url], topics=[*TOPICS, "added"])
    says(api, "sources", "erp", "table 'added' has had no snapshot")
