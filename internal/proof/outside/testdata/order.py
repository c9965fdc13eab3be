"""Calls the method of spacegrid new through a generated client. The argument is the address of the HTTP port."""

import datetime
import sys

from spacegrid_client import Client
from spacegrid_client.api.starter import call_starter_order
from spacegrid_client.models import Problem, StarterOrderCall, StarterOrderRequest, StarterOrderResponse

client = Client(base_url=sys.argv[1])
call = StarterOrderCall(request=StarterOrderRequest(id="o1", sku="tea", count=3))

order = call_starter_order.sync(client=client, body=call, idempotency_key="a").response
assert isinstance(order, StarterOrderResponse), order
assert (order.id, order.count, order.total) == ("o1", 3, "14.85"), order
assert isinstance(order.placed.time, datetime.datetime), order

assert call_starter_order.sync(client=client, body=call, idempotency_key="a").response == order

refused = call_starter_order.sync(client=client, body=call)
assert isinstance(refused, Problem) and refused.refusal == "duplicate", refused
print(order)
