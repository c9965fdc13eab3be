import os
import sys

import redis

login = dict(host="127.0.0.1", port=int(sys.argv[1]), ssl=True, ssl_ca_certs=sys.argv[2], username="ann", password=os.environ["PASSWORD"])
for client in redis.Redis(**login), redis.Redis(protocol=3, **login), redis.RedisCluster(**login):
    client.set("mine:redis-py", 1)
    try:
        client.get("theirs")
        sys.exit("allowed")
    except redis.exceptions.NoPermissionError as refusal:
        print(refusal)
