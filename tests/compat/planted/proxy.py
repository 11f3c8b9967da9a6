"""A proxy on loopback that changes requests and responses, to give a correct broker bugs."""

import socket
import threading
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from socketserver import BaseRequestHandler, ThreadingTCPServer

from kbroker.compat.kit.frames import SIZE, sized
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import comes_to
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.codec import decode, encode
from kbroker.wire.errors import ProtocolError
from kbroker.wire.frame import parse_request_header, parse_response_header
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.interop.quorum.nodes import nodes, started
from tests.kit.unguarded import connect_unguarded

THREE_NODES = {
    "inter.broker.listener.name": "INNER",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT",
}


@dataclass
class Call:
    """What a plant gets. A plant is a generator, which yields once to wait for the response."""

    version: int
    request: object
    memory: dict  # shared by all connections
    client: socket.socket
    response: object = None


class Proxy(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 512

    def __init__(self, plants, newest, memory):
        """`plants` are pairs of an API's name and a plant. `newest` has versions by API name."""
        super().__init__(("127.0.0.1", 0), Connection)
        self.plants = [*plants, ("ApiVersions", self._offer_less)]
        self.newest = newest
        self.memory = memory
        self.upstream = None

    @property
    def bootstrap(self):
        return "{}:{}".format(*self.server_address)

    def _offer_less(self, call):
        yield
        for one in call.response.api_keys:
            one.max_version = self.newest.get(API_TABLE[one.api_key].name, one.max_version)
        call.response.api_keys = [one for one in call.response.api_keys if one.max_version >= 0]


class Connection(BaseRequestHandler):
    def handle(self):
        self._waiting = {}  # by correlation id
        with socket.create_connection(self.server.upstream) as broker:
            back = threading.Thread(target=_pump, args=(broker, self.request, self._response))
            back.daemon = True
            back.start()
            _pump(self.request, broker, self._request)
            back.join()

    def _request(self, frame):
        with suppress(ProtocolError):  # the broker deals with malformed requests
            key, version, correlation_id, _, at = parse_request_header(frame)
            api = API_TABLE.get(key)
            if api is None or not api.min_version <= version <= api.max_version:
                return frame
            if version > self.server.newest.get(api.name, version):
                raise ConnectionAbortedError("this version is not offered")
            if plants := [plant for name, plant in self.server.plants if name == api.name]:
                request = decode(api.request, version, frame, at)
                call = Call(version, request, self.server.memory, self.request)
                unchanged = encode(call.request, version)
                running = [plant(call) for plant in plants]
                for one in running:
                    next(one)
                self._waiting[correlation_id] = api, call, running
                if (body := encode(call.request, version)) != unchanged:
                    return frame[:at] + body
        return frame

    def _response(self, frame):
        if (waiting := self._waiting.pop(SIZE.unpack_from(frame)[0], None)) is None:
            return frame
        api, call, running = waiting
        _, at = parse_response_header(api.key, call.version, frame)
        call.response = decode(api.response, call.version, frame, at)
        for one in running:
            next(one, None)
        return frame[:at] + encode(call.response, call.version)


def _pump(source, sink, change):
    """Copy frames until either side closes, and pass the end of the stream on."""
    with suppress(OSError), source.makefile("rb") as stream:
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while len(head := stream.read(SIZE.size)) == SIZE.size:
            sink.sendall(sized(change(stream.read(SIZE.unpack(head)[0]))))
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)


@contextmanager
def _serving(plants, newest, memory):
    with Proxy(plants, newest, memory) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()


@contextmanager
def behind_proxy(new_broker, plants, newest):
    """Start a broker that advertises a proxy, and provide the proxy's address."""
    with _serving(plants, newest, {}) as proxy:
        broker = new_broker({"advertised.listeners": f"PLAINTEXT://{proxy.bootstrap}"})
        proxy.upstream = broker.host, broker.port
        yield proxy.bootstrap


@contextmanager
def three_behind_proxies(folder, plants):
    """Start three brokers that each advertise a proxy, but replicate directly."""
    cluster = nodes(folder, ours=frozenset({1, 2, 3}), settings=THREE_NODES)
    memory = {"own ports": {node.id: node.port for node in cluster}}
    with ExitStack() as stack:
        for node, port in zip(cluster, free_ports(3), strict=True):
            proxy = stack.enter_context(_serving(plants, {}, memory))
            proxy.upstream, inner = (node.host, node.port), f"INNER://{node.host}:{port}"
            node.add_settings(
                {
                    "listeners": f"{node.config['listeners']},{inner}",
                    "advertised.listeners": f"PLAINTEXT://{proxy.bootstrap},{inner}",
                }
            )
        stack.enter_context(started(cluster))
        with connect_unguarded(*proxy.server_address) as raw:
            comes_to(lambda: len(raw.ask(MetadataRequest([]), 4, MetadataResponse).brokers), 3)
        yield proxy.bootstrap
