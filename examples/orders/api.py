"""Takes orders. An order is acknowledged once it is in the database and in the queue, and may be sent again."""

import os

import psycopg
import redis
from fastapi import FastAPI, HTTPException

DATABASE_URL = os.environ["DATABASE_URL"]
queue = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=2, socket_connect_timeout=2)
app = FastAPI()


@app.put("/orders/{name}")
def place_order(name: str) -> None:
    try:
        with psycopg.connect(DATABASE_URL, connect_timeout=5) as database:
            database.execute("INSERT INTO orders VALUES (%s, 'placed') ON CONFLICT DO NOTHING", [name])
        queue.rpush("orders", name)
    except (psycopg.OperationalError, redis.RedisError) as error:
        raise HTTPException(503, "try again") from error


@app.get("/orders")
def list_orders() -> dict[str, str]:
    with psycopg.connect(DATABASE_URL, connect_timeout=5) as database:
        return dict(database.execute("SELECT name, state FROM orders").fetchall())
