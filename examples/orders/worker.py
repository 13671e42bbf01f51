"""Ships orders. An order leaves the queue only after that, so a crash loses none."""

import logging
import os
import time

import psycopg
import redis

DATABASE_URL = os.environ["DATABASE_URL"]
queue = redis.Redis.from_url(
    os.environ["REDIS_URL"], socket_timeout=2, socket_connect_timeout=2, decode_responses=True
)
logger = logging.getLogger(__name__)


def ship_next_order() -> bool:
    name = queue.lindex("orders", 0)
    if name is None:
        return False
    with psycopg.connect(DATABASE_URL, connect_timeout=5) as database:
        database.execute("UPDATE orders SET state = 'shipped' WHERE name = %s", [name])
    queue.lrem("orders", 0, name)
    return True


def main() -> None:
    while True:
        try:
            if ship_next_order():
                continue
        except (psycopg.OperationalError, redis.RedisError) as error:
            logger.warning("will try again: %s", error)
        time.sleep(0.5)


if __name__ == "__main__":
    main()
