"""A shop's server with Snowplow's SDK. Each line of standard input is one thing that a customer does."""

import json
import sys

from snowplow_tracker import PageView, SelfDescribing, SelfDescribingJson, StructuredEvent, Subject

# CONNECT


def entity(name, data, version="1-0-0"):
    return SelfDescribingJson(f"iglu:com.snowplowanalytics.snowplow.ecommerce/{name}/jsonschema/{version}", data)


def product(item):
    # A missing price becomes NaN, as in a table of pandas.
    price = item["price"]
    return entity("product", {"id": item["product"], "price": float("nan") if price is None else price, "quantity": item["quantity"], "currency": "EUR"})


def action(kind, context, who):
    return SelfDescribing(entity("snowplow_ecommerce_action", {"type": kind}, "1-0-2"), context=context, event_subject=who)


for line in sys.stdin:
    step = json.loads(line)
    who = Subject()
    if "user" in step:
        who.set_user_id(step["user"])
    if "guest" in step:
        who.set_domain_user_id(step["guest"])
    products = [product(item) for item in step.get("items", [])]
    match step["do"]:
        case "login":
            event = StructuredEvent("account", "login", event_subject=who)
        case "page":
            event = PageView(step["url"], event_subject=who)
        case "view":
            event = action("product_view", products, who)
        case "add":
            event = action("add_to_cart", products, who)
        case "order":
            transaction = {
                "transaction_id": step["order"],
                "revenue": step["paid"],
                "discount_amount": step["discount"],
                "currency": "EUR",
                "payment_method": "card",
            }
            event = action("transaction", [*products, entity("transaction", transaction)], who)
        case "refund":
            refund = {"transaction_id": step["order"], "refund_amount": step["repaid"], "currency": "EUR"}
            event = action("refund", [entity("refund", refund)], who)
    tracker.track(event)

# END
