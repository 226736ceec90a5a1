"""Tests of the client against a real node."""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import pandas as pd
import pytest
from conftest import CHECKOUT, Fault, order, run_node, slow

import footfall
from footfall import _client

# The first ID would not survive as a number, the second not in a path. No float has the last amount.
ORDERS = [
    order("007", "1", "0.10"),
    order("007", "2", "0.20", "2026-03-09"),
    order("a/b ü", "3", "5", product="0012"),
    order("rich", "4", "999999999.0001", "2026-04-01"),
]
SPEND = {"rich": Decimal("999999999.0001"), "a/b ü": Decimal(5), "007": Decimal("0.3")}
BUYERS = "purchases > 0"


@pytest.fixture(scope="module", autouse=True)
def _orders(shop: footfall.Client) -> None:
    assert shop.publish(iter(ORDERS), wait=True) == footfall.PublishResult(4, {"applied": 4})


def view(customer_id: str, event_id: str) -> footfall.Event:
    return {"event_id": event_id, "customer_id": customer_id, "time": datetime.now(UTC), "page_view": {"url": "/"}}


def change(**fields: object) -> Fault:
    return lambda status, body: (status, json.dumps(json.loads(body) | fields).encode())


@slow
def test_ids_stay_text_and_money_exact(shop: footfall.Client) -> None:
    for frame in (
        shop.customers(BUYERS),
        shop.profiles(SPEND),
        shop.sql("SELECT customer_id, sum(spend) AS spend FROM valid_orders GROUP BY 1"),
    ):
        assert dict(zip(frame["customer_id"], frame["spend"], strict=True)) == SPEND
        assert (frame["spend"] * 2).sum() == 2 * sum(SPEND.values())
    assert {name: shop.customer(name)["lifetime"]["spend"] for name in SPEND} == SPEND
    assert shop.customer("007", at=date(2026, 3, 2))["lifetime"]["spend"] == Decimal("0.1")


def test_profiles_have_the_true_time_away(shop: footfall.Client) -> None:
    assert shop.customer("007")["features"]["recency_days"] == 84
    assert shop.profiles(["007"])["recency_days"][0] > 84


def test_rejected_events_raise_after_all_others_are_published(
    shop: footfall.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_client, "_BATCH_EVENTS", 2)
    events = [view("vic", str(i)) for i in range(7)]
    for i in (1, 2, 3):  # the second request has no valid event
        events[i]["time"] = datetime(2026, 3, 2)
    for wait in (False, True):
        with pytest.raises(footfall.RejectedError, match=r"3 rejected, 4 accepted\nevent 1 \(1\): time: ") as caught:
            shop.publish(events, wait=wait)
        assert [(r.index, r.event_id) for r in caught.value.rejected] == [(1, "1"), (2, "2"), (3, "3")]
    assert shop.customer("vic")["lifetime"]["events"] == 4


def test_a_data_frame_is_published(shop: footfall.Client) -> None:
    frame = pd.DataFrame([view("dee", "1"), {**view("dee", "2"), "page_view": None, "cart_add": {"product_id": "tea"}}])
    assert shop.publish(frame, wait=True).outcomes == {"applied": 2}
    assert shop.customer("dee")["cart"][0]["product_id"] == "tea"


def test_lists_are_read_to_their_end(shop: footfall.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_client, "_PAGE_SIZE", 1)
    assert list(shop.customers(BUYERS, order="spend")["customer_id"]) == list(SPEND)
    assert list(shop.customers(BUYERS, order="spend asc", limit=2)["customer_id"]) == ["007", "a/b ü"]
    assert list(shop.customers(BUYERS, order="spend", limit=1)["customer_id"]) == ["rich"]
    assert len(shop.customers(BUYERS, limit=2)) == 2
    assert set(shop.customers(f"{BUYERS} && since(page_view) > days(1)")["since(page_view)"]) == {float("inf")}
    assert shop.customers("purchases > 9").dtypes.equals(shop.customers(BUYERS).dtypes)
    assert "customer_id" in shop.audience("first_order")
    assert list(shop.audience("first_order", columns="email")) == ["customer_id", "email"]
    chosen = shop.customers(BUYERS, columns=["spend", "purchases > 1", "last_purchase", "purchases"], order="spend")
    assert dict(zip(chosen["customer_id"], chosen["spend"], strict=True)) == SPEND
    assert chosen["purchases > 1"].tolist() == [False, False, True]
    assert chosen["purchases"].tolist() == [1, 1, 2]
    assert chosen["last_purchase"].dt.month.tolist() == [4, 3, 3]
    assert list(shop.customers(search="RIC")["customer_id"]) == ["rich"]


@slow
def test_a_report_has_typed_columns(shop: footfall.Client) -> None:
    report = shop.report("sales", by=["product"], from_=date(2026, 3, 1), to="2026-03-31").set_index("product")
    assert report["net_sales"].to_dict() == {"tea": Decimal("0.3"), "0012": Decimal(5)}
    assert report["orders"].dtype == "Int64"
    assert report.attrs["currency"] == "USD"


def test_recommendations(shop: footfall.Client) -> None:
    products = shop.recommend("a/b ü", wait_for="3")
    assert products["product_id"][0] == "0012"
    assert products["reason"][0]
    deadline = time.monotonic() + 60
    while any("not computed yet" in note for note in shop.recommend("nobody").attrs["notes"]):
        assert time.monotonic() < deadline, "the statistics of products are still missing"
        time.sleep(0.2)
    assert "0012" not in set(shop.recommend("a/b ü", new=True)["product_id"])
    assert not shop.recommend("nobody").attrs["known"]
    assert shop.favourites("007").query("list == 'products'")[["id", "spend"]].to_numpy().tolist() == [
        ["tea", Decimal("0.3")]
    ]
    assert shop.likely_buyers("product:0012", limit=1)["customer_id"].tolist() == ["a/b ü"]


def test_a_campaign(shop: footfall.Client) -> None:
    consent = {"purpose": "sms", "granted": True}
    event = {"event_id": "yes", "customer_id": "a/b ü", "time": datetime.now(UTC), "consent": consent}
    shop.publish(pd.DataFrame([event]), wait=True)
    shop._transport.call("PUT", "/v1/audiences/buyers", body=json.dumps({"where": BUYERS}).encode())
    assert shop.start_campaign("hello", "buyers", purpose="sms", holdout=0)["state"] == "running"
    assert shop.treated("hello")["customer_id"].tolist() == ["a/b ü"]
    assert shop.treated("hello", columns="email")["email"].isna().tolist() == [True]
    assert shop.audience("buyers", consent="sms")["customer_id"].tolist() == ["a/b ü"]
    assert shop.customers(consent="sms")["customer_id"].tolist() == ["a/b ü"]
    assert shop.stop_campaign("hello")["counts"]["suppressed"] == {"no_consent": 2}


def test_errors_say_what_to_do(shop: footfall.Client, addresses: tuple[str, str], tmp_path: Path) -> None:
    with pytest.raises(footfall.NotFoundError, match="nobody"):
        shop.customer("nobody")
    with pytest.raises(footfall.APIError) as caught:
        shop.customers("spend >")
    assert (caught.value.code, caught.value.field) == ("invalid_argument", "where")
    with pytest.warns(footfall.FootfallWarning, match="1 of the customers are unknown") as warnings:
        assert shop.profiles(["nobody", "007"]).attrs["not_found"] == ["nobody"]
    assert warnings[0].filename == __file__
    with pytest.raises(footfall.FootfallError, match="not its gRPC address"):
        footfall.Client(addresses[1]).customers()
    with pytest.raises(footfall.FootfallError, match="has no folder manifests"):
        footfall.open_warehouse(tmp_path)
    with pytest.raises(ValueError, match="unencrypted"):
        footfall.Client("http://shop.example:8080", token="secret")


def test_failed_calls_are_retried(proxy: str, faults: list[Fault]) -> None:
    unavailable = b'{"error":{"code":"unavailable","message":"shard 1 is not active"}}'
    faults += [lambda *_: (503, unavailable), lambda *_: (0, b""), lambda *_: (502, b"Bad Gateway")]
    client = footfall.Client(proxy)
    assert client.publish([view("ray", "1")], wait=True).outcomes == {"repeated": 1}
    assert client.customer("ray")["lifetime"]["events"] == 1

    faults.append(lambda *_: (503, unavailable))
    with pytest.raises(footfall.APIError, match="shard 1 is not active"):
        footfall.Client(proxy, retry_timeout=0).customer("ray")


@slow
def test_partial_answers_raise(proxy: str, faults: list[Fault], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_client, "_PAGE_SIZE", 2)
    client = footfall.Client(proxy)
    faults.append(change(missing=[1]))  # only on the first page
    with pytest.raises(footfall.IncompleteError, match=r"shards \[1\]") as caught:
        client.customers(BUYERS)
    assert len(caught.value.partial) == 3
    for fault in (change(missing=[1]), change(stale=True)):
        faults.append(fault)
        with pytest.raises(footfall.IncompleteError):
            client.report("sales")
    faults.append(change(warnings=["no customer has the product x"]))
    with pytest.warns(footfall.FootfallWarning, match="the product x"):
        client.customers(BUYERS)


@slow
def test_tokens_and_tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def auth(*arguments: str) -> str:
        return subprocess.check_output([CHECKOUT / "bin" / "footfall", "auth", *arguments], cwd=tmp_path, text=True)

    auth("certs", "n1")
    writer, reader = (auth("token", role, "--roles", role, "--file", "tokens.yaml") for role in ("ingest", "read"))
    flags = ["--tls-cert-file=certs/n1.pem", "--tls-key-file=certs/n1-key.pem", "--auth-tokens-file=tokens.yaml"]
    with run_node(tmp_path, *flags) as (address, _):
        with pytest.raises(footfall.FootfallError, match="ca_file"):
            footfall.Client(f"https://{address}", token=reader).customers()
        monkeypatch.setenv("FOOTFALL_URL", f"https://{address}")
        monkeypatch.setenv("FOOTFALL_CA", str(tmp_path / "certs" / "ca.pem"))
        with pytest.raises(footfall.APIError, match="FOOTFALL_TOKEN"):
            footfall.Client().customers()
        footfall.Client(token=writer).publish(ORDERS, wait=True)
        monkeypatch.setenv("FOOTFALL_TOKEN", reader)
        client = footfall.Client()
        with pytest.raises(footfall.APIError, match="ingest"):
            client.publish(ORDERS)
        assert len(client.customers()) == 3
        assert footfall.Client(token=writer)._flush()
        with pytest.warns(footfall.FootfallWarning, match="may lack the events since 20"):
            assert len(client.sql("FROM valid_orders")) == 4


@pytest.mark.skipif("TEST_BUCKET_URL" not in os.environ, reason="it needs an object store: make test-all SUITE=python")
def test_the_warehouse_in_an_object_store(tmp_path: Path) -> None:
    url = os.environ["TEST_BUCKET_URL"]
    with run_node(tmp_path, f"--warehouse-url={url}") as (address, _):
        client = footfall.Client(address)
        for count in (2, 4):
            client.publish(ORDERS[:count])
            assert len(client.sql("FROM valid_orders WHERE spend > ?", [0])) == count
    spend = footfall.open_warehouse(url).sql("SELECT customer_id, sum(spend) FROM valid_orders GROUP BY 1")
    assert dict(spend.fetchall()) == SPEND
    with pytest.raises(footfall.FootfallError, match="cannot be opened"):
        footfall.open_warehouse(url.replace("history", "nothing"))


@slow
@pytest.mark.filterwarnings("ignore::footfall.FootfallWarning")
def test_the_guide(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    guide = (CHECKOUT / "docs" / "guides" / "use-the-python-client.md").read_text()
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```$", guide)
    assert blocks
    monkeypatch.chdir(tmp_path)
    with run_node(tmp_path) as (address, _):
        monkeypatch.setenv("FOOTFALL_URL", address)
        exec("".join(blocks), {})
