"""Trains models when a cluster asks for it: ``python -m training.worker AMQP_URL --node HOST:PORT``.

Start any number of workers, on any machines. They take requests from one queue of RabbitMQ, one at a time, and run
``footfall train`` for each. A request is acknowledged at the end, so the broker redelivers it if its worker dies.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import time

import pika
from pika.adapters.blocking_connection import BlockingChannel, BlockingConnection
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError, ChannelClosed, ChannelClosedByBroker

QUEUE = "footfall.training"
# Seconds until broker and worker notice that the other one is gone.
HEARTBEAT = 20
# A request is abandoned after this many failed attempts: `footfall models` still shows it.
ATTEMPTS = 5

# Seconds that a training has to end after a signal.
GRACE = 10
# The broker's code for a queue that belongs to another connection.
RESOURCE_LOCKED = 405


def arguments(argv: list[str] | None = None) -> argparse.Namespace:
    """Parses the command line, by default the process's arguments."""
    parser = argparse.ArgumentParser(prog="python -m training.worker", description=__doc__.partition("\n")[0])
    parser.add_argument("url", nargs="?", help="the nodes' brokers, amqp://USER:PASSWORD@HOST,HOST (FOOTFALL_LOG_URL)")
    parser.add_argument("--node", help="gRPC address of a node (FOOTFALL_NODE)")
    parser.add_argument("--config", help="configuration of the training (default: the package's)")
    parser.add_argument("--footfall", default="footfall", help="path of the footfall binary (default: %(default)s)")
    parser.add_argument(
        "--backoff", type=float, default=10, help="seconds to wait before a retry (default: %(default)s)"
    )
    args = parser.parse_args(argv)
    args.url = args.url or os.environ.get("FOOTFALL_LOG_URL")
    if not args.url:
        parser.error("the URL of the broker is missing")
    return args


def say(line: str) -> None:
    """Prints a line at once, with the time."""
    print(f"{time.strftime('%H:%M:%S')} worker: {line}", flush=True)


class Worker:
    """Handles the requests of one connection.

    Everything that belongs to a request ends with the connection: then the broker gives the request to another worker.
    """

    def __init__(self, connection: BlockingConnection, command: list[str], backoff: float) -> None:
        self.connection = connection
        self.command = command
        self.backoff = backoff

    def run(self) -> None:
        """Handles requests until the connection fails."""
        channel = self.connection.channel()
        channel.basic_qos(prefetch_count=1)
        channel.confirm_delivery()
        say("waiting for requests")
        for method, properties, body in channel.consume(QUEUE):
            try:
                request = json.loads(body)
                name, models = str(request["id"]), [str(model) for model in request.get("models", [])]
            except (ValueError, KeyError, TypeError) as error:
                say(f"dropping a message that is not a request: {error!r}")
                channel.basic_ack(method.delivery_tag)
                continue
            attempt = 1 + int((properties.headers or {}).get("x-delivery-count", 0))
            if lock := self.lock(name):
                done = self.handle(channel, name, models, attempt)
                lock.close()
                if not done:
                    self.connection.sleep(self.backoff)
                    channel.basic_nack(method.delivery_tag)  # it becomes the next request again
                    continue
            else:
                # A duplicate that another worker holds. That worker may have just died, so requeue the message.
                self.connection.sleep(self.backoff)
                channel.basic_publish("", QUEUE, body, properties)
            channel.basic_ack(method.delivery_tag)

    def handle(self, channel: BlockingChannel, name: str, models: list[str], attempt: int) -> bool:
        """Runs the training for a request. Returns whether the request is finished or abandoned."""
        say(f"{name}: training {', '.join(models) or 'all models'}")
        code = self.train(channel, [*self.command, f"--request={name}", "--", *models])
        if code == 0:
            say(f"{name}: done")
        elif attempt < ATTEMPTS:
            say(f"{name}: exit code {code}, trying again")
        else:
            say(f"{name}: exit code {code}, given up after {attempt} attempts")
        return code == 0 or attempt >= ATTEMPTS

    def lock(self, name: str) -> BlockingChannel | None:
        """Locks a request until the channel or the connection ends; returns None if another worker has locked it.

        The lock is a queue that only one connection can use.
        """
        channel = self.connection.channel()
        try:
            channel.queue_declare(f"{QUEUE}.{name}", exclusive=True, auto_delete=True)
        except ChannelClosedByBroker as error:
            if error.reply_code == RESOURCE_LOCKED:
                return None
            raise
        return channel

    def train(self, channel: BlockingChannel, command: list[str]) -> int:
        """Runs a command, and returns its exit code. The command ends with the channel, and with this process.

        Raises:
            AMQPError: if the broker has closed the channel or the connection, and gives the request to another worker.
        """
        child = subprocess.Popen(["setpriv", "--pdeathsig", "TERM", *command], stdout=sys.stderr)
        try:
            while child.poll() is None:
                self.connection.process_data_events(time_limit=1)  # answers heartbeats
                if not channel.is_open:
                    raise ChannelClosed(0, "the broker has taken the request back")
            return child.returncode
        finally:
            if child.poll() is None:
                child.terminate()
                try:
                    child.wait(GRACE)
                except subprocess.TimeoutExpired:
                    child.kill()


def tls(host: str) -> pika.SSLOptions:
    """Returns the options of nodes for TLS: FOOTFALL_LOG_TLS_CA, _CERT and _KEY."""
    context = ssl.create_default_context(cafile=os.environ.get("FOOTFALL_LOG_TLS_CA"))
    if cert := os.environ.get("FOOTFALL_LOG_TLS_CERT"):
        context.load_cert_chain(cert, os.environ.get("FOOTFALL_LOG_TLS_KEY"))
    return pika.SSLOptions(context, host)


def split_url(brokers: str) -> list[str]:
    """Returns one URL for each broker. Commas separate hosts or whole URLs, as in log.url.

    Raises:
        ValueError: if a URL does not begin with amqp:// or amqps://.
    """
    urls = []
    for url in re.split(r"\s*,\s*(?=amqps?://)", brokers):
        if not (parts := re.fullmatch(r"(amqps?://(?:[^/?#]*@)?)([^/?#]*)(.*)", url)):
            raise ValueError("not an AMQP URL")
        urls += [parts[1] + host.strip() + parts[3] for host in parts[2].split(",")]
    return urls


def connection_parameters(url: str) -> pika.URLParameters:
    """Returns the parameters for the URL of one broker."""
    parameters = pika.URLParameters(url)
    if "heartbeat" not in url:
        parameters.heartbeat = HEARTBEAT
    if parameters.ssl_options:
        parameters.ssl_options = tls(parameters.host)
    parameters.client_properties = {"connection_name": "footfall training worker"}
    return parameters


def main(argv: list[str] | None = None) -> int:
    """Runs the command until it gets a signal."""
    args = arguments(argv)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        brokers = [connection_parameters(url) for url in split_url(args.url)]
    except ValueError:  # its text may quote the password
        say("the URL must be like amqp://USER:PASSWORD@HOST:PORT,HOST:PORT/VHOST; percent-encode special characters")
        return 2
    options = {"--node": args.node, "--config": args.config}
    command = [args.footfall, "train", *(f"{name}={value}" for name, value in options.items() if value)]
    while True:
        for broker in brokers:
            try:
                with pika.BlockingConnection(broker) as connection:
                    Worker(connection, command, args.backoff).run()
            except (AMQPError, AMQPConnectorException, socket.gaierror, ssl.SSLError) as error:
                reason = str(error) or type(error).__name__  # pika's errors often have no text
                say(f"the broker is not available, trying again: {broker.host}:{broker.port}: {reason}")
        time.sleep(args.backoff)


if __name__ == "__main__":
    sys.exit(main())
