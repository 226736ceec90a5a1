"""A shop's server with Segment's SDK or RudderStack's, which have the same calls. Each line of standard input is one thing that a customer does."""

import json
import sys

# CONNECT


def product(item):
    # A missing price becomes NaN, as in a table of pandas.
    price = item["price"]
    return {"product_id": item["product"], "price": float("nan") if price is None else price, "quantity": item["quantity"]}


for line in sys.stdin:
    step = json.loads(line)
    who = {"user_id": step.get("user"), "anonymous_id": step.get("guest")}
    match step["do"]:
        case "login":
            analytics.identify(**who, traits={"city": step["city"]})
        case "page":
            analytics.page(**who, name="Teas", properties={"url": step["url"]})
        case "view":
            analytics.track(**who, event="Product Viewed", properties=product(step["items"][0]))
        case "add":
            analytics.track(**who, event="Product Added", properties=product(step["items"][0]))
        case "order":
            order = {
                "order_id": step["order"],
                "subtotal": step["paid"],
                "discount": step["discount"],
                "shipping": 4.9,
                "total": step["paid"] + 4.9,
                "currency": "EUR",
                "products": [product(item) for item in step["items"]],
            }
            analytics.track(**who, event="Order Completed", properties=order)
        case "refund":
            analytics.track(**who, event="Order Refunded", properties={"order_id": step["order"], "total": step["repaid"], "currency": "EUR"})

# END
