"""A shop on django-oscar, in the database of DATABASE_URL.

It runs Oscar's migrations and prints the id of a new stock record. Then it answers each line of its input with a line:

    sell NUMBER         sold, sold-out or again
    restock ID AMOUNT   restocked or again

"again" means that the database was away or found a deadlock. A request that is repeated takes effect once.
"""

import os
import sys
from decimal import Decimal

import django
import oscar
import psycopg.conninfo
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, InterfaceError, OperationalError, connection, transaction
from django.db.models import F
from oscar import defaults

BOUND = "not_oversold"

address = psycopg.conninfo.conninfo_to_dict(os.environ["DATABASE_URL"])
settings.configure(
    DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": address["dbname"], "USER": address["user"], "HOST": address["host"], "PORT": address["port"],
    }},
    INSTALLED_APPS=oscar.INSTALLED_APPS,
    HAYSTACK_CONNECTIONS={"default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}},
    SECRET_KEY="test",
    SITE_ID=1,
    STATIC_URL="/static/",
    **{name: value for name, value in vars(defaults).items() if name.startswith("OSCAR_")},
)
django.setup()

# Models can be imported only after the setup.
from oscar.apps.basket.models import Basket
from oscar.apps.catalogue.models import Product, ProductClass
from oscar.apps.checkout.calculators import OrderTotalCalculator
from oscar.apps.order.models import Order
from oscar.apps.order.utils import OrderCreator
from oscar.apps.partner.models import Partner, StockRecord
from oscar.apps.partner.strategy import Selector
from oscar.apps.shipping.methods import NoShippingRequired


def create_item():
    """Returns a stock record without stock. Its counter is null, as Oscar leaves it until the first sale."""
    call_command("migrate", verbosity=0, skip_checks=True)
    with connection.cursor() as sql:
        sql.execute(f"ALTER TABLE partner_stockrecord ADD CONSTRAINT {BOUND} CHECK (num_allocated <= num_in_stock)")
        sql.execute("CREATE TABLE delivery (id integer PRIMARY KEY)")
    kind = ProductClass.objects.create(name="Records", requires_shipping=False)
    product = Product.objects.create(title="First pressing", product_class=kind)
    partner = Partner.objects.create(name="Warehouse")
    return StockRecord.objects.create(product=product, partner=partner, partner_sku="LP-1", price=Decimal("24.50"), num_in_stock=0)


def sell(item, number):
    """Places an order as Oscar's checkout does, which adds to the counter by an F() update."""
    if Order.objects.filter(number=number).exists():
        return "sold"
    basket = Basket.objects.create()
    basket.strategy = Selector().strategy()
    basket.add_product(item.product)
    shipping = NoShippingRequired()
    charge = shipping.calculate(basket)
    try:
        OrderCreator().place_order(
            basket, OrderTotalCalculator().calculate(basket, charge), shipping, charge, order_number=number, status="Checkout")
    except IntegrityError as error:
        if BOUND not in str(error):
            raise
        return "sold-out"
    return "sold"


def restock(item, delivery, amount):
    with transaction.atomic(), connection.cursor() as sql:
        sql.execute("INSERT INTO delivery VALUES (%s) ON CONFLICT DO NOTHING", [int(delivery)])
        if sql.rowcount:
            StockRecord.objects.filter(pk=item.pk).update(num_in_stock=F("num_in_stock") + int(amount))
    return "restocked"


def main():
    item = create_item()
    print(item.pk, flush=True)
    for line in sys.stdin:
        verb, *arguments = line.split()
        try:
            answer = {"sell": sell, "restock": restock}[verb](item, *arguments)
        except (OperationalError, InterfaceError):
            connection.close()
            answer = "again"
        print(answer, flush=True)


main()
