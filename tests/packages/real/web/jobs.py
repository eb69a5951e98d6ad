import time

import psycopg2
import rq


def await_stop():
    """Waits until the worker has got SIGTERM, so that the job meets the stop on a machine of any speed."""
    job = rq.get_current_job()
    job.connection.set("begun", 1)
    while not job.connection.hget(f"rq:worker:{job.worker_name}", "shutdown_requested_date"):
        time.sleep(0.2)


def ship(name, seconds):
    if seconds:
        await_stop()
        time.sleep(seconds)
    with psycopg2.connect("") as database, database.cursor() as cursor:
        cursor.execute("INSERT INTO shop_order (name) VALUES (%s)", [name])
