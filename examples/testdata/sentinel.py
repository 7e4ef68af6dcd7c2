"""Counts with redis-py in Sentinel mode. Each line of input is a key to increase.

The arguments are the file of the CA, the token, and the addresses of the nodes.
"""

import sys

from redis import RedisError
from redis.sentinel import Sentinel

ca, token, *addresses = sys.argv[1:]
sentinels = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
options = {"password": token, "ssl": True, "ssl_ca_certs": ca, "socket_timeout": 1, "retry": None}
client = Sentinel(sentinels, sentinel_kwargs=options, **options).master_for("mymaster")

for line in sys.stdin:
    try:
        print(client.incr(line.strip()), flush=True)
    except RedisError as error:
        print(repr(error), flush=True)
