#!/usr/bin/env python3
"""Runs `probity up` with each kind of OTEL_ variable, against receivers made of PyPI's grpcio,
opentelemetry-proto and Python's ssl. PROBITY names the binary."""

import contextlib
import gzip
import http.server
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from concurrent import futures
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1]))

import grpc
from opentelemetry.proto.collector.metrics.v1 import metrics_service_pb2 as metrics_pb
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2 as trace_pb
from scripting.launcher import Launcher
from scripting.ports import free_port
from scripting.waiting import PATIENCE_SECONDS, becomes_true

FILES = Path()
# The root span of each run.
RUN = "GET default/shop"


def setUpModule():
    global FILES
    FILES = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    leaf = "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"
    leaf += " -addext subjectAltName=IP:127.0.0.1"
    # Python verifies strictly, and so refuses an authority without a key usage.
    authority = "-addext keyUsage=critical,keyCertSign"
    for name, days, more in [("ca", 9, authority), ("server", 5, leaf), ("client", 5, leaf)]:
        command = f"{new} -subj /CN={name} -days {days} -keyout {name}.key -out {name}.crt {more}"
        subprocess.run(command.split(), cwd=FILES, check=True, capture_output=True)


class Receiver:
    """Keeps the last point of each series, and the names of spans."""

    def __init__(self):
        self.points, self.spans, self.requests = {}, set(), set()
        # The spans of each trace, and the attributes of each process.
        self.traces, self.resources = {}, set()
        # An answer that replaces success.
        self.refusal = None
        # The body of each response.
        self.response = b""

    def take_metrics(self, body):
        request = metrics_pb.ExportMetricsServiceRequest.FromString(body)
        scopes = (scope for part in request.resource_metrics for scope in part.scope_metrics)
        for metric in (metric for scope in scopes for metric in scope.metrics):
            for point in getattr(metric, metric.WhichOneof("data")).data_points:
                labels = frozenset((a.key, a.value.string_value) for a in point.attributes)
                self.points[metric.name, labels] = point

    def take_spans(self, body):
        request = trace_pb.ExportTraceServiceRequest.FromString(body)
        for part in request.resource_spans:
            attributes = part.resource.attributes
            self.resources.add(frozenset((a.key, a.value.string_value) for a in attributes))
            for span in (span for scope in part.scope_spans for span in scope.spans):
                self.traces.setdefault(span.trace_id.hex(), []).append(span)
                self.spans.add(span.name)

    def has_failed_run(self, trace):
        """Whether a trace has its failed root, and the phases without an error."""
        spans = self.traces.get(trace, [])
        has_root = any(not span.parent_span_id and span.status.code == 2 for span in spans)
        return has_root and {"connect", "first_byte"} <= {span.name for span in spans}

    def series(self, metric):
        points = self.points.copy().items()
        return [(dict(labels), point) for (name, labels), point in points if name == metric]


class GrpcReceiver(Receiver):
    """Has gRPC's default limit of 4 MiB. With TLS, it needs a client certificate and gzip."""

    def __init__(self, test, is_secure, port=0):
        super().__init__()
        # A set of bits: 1 is for no compression, and 4 for gzip.
        options = [("grpc.compression_enabled_algorithms_bitset", 5 if is_secure else 1)]
        server = grpc.server(futures.ThreadPoolExecutor(2), options=options)
        server.add_generic_rpc_handlers(
            [
                self.service("metrics.v1.MetricsService", self.take_metrics),
                self.service("trace.v1.TraceService", self.take_spans),
            ]
        )
        if is_secure:
            names = ["server.key", "server.crt", "ca.crt"]
            key, chain, authority = ((FILES / name).read_bytes() for name in names)
            credentials = grpc.ssl_server_credentials([(key, chain)], authority, True)
            self.port = server.add_secure_port("127.0.0.1:0", credentials)
        else:
            self.port = server.add_insecure_port(f"127.0.0.1:{port}")
        server.start()
        test.addCleanup(server.stop, 0)

    def service(self, name, take):
        def export(body, context):
            self.requests.add((name, dict(context.invocation_metadata()).get("tenant")))
            if self.refusal:
                context.abort(self.refusal, "refused")
            take(body)
            return self.response

        methods = {"Export": grpc.unary_unary_rpc_method_handler(export)}
        return grpc.method_handlers_generic_handler(
            f"opentelemetry.proto.collector.{name}", methods
        )


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/broken":
            self.server.receiver.probed.append(self.headers["traceparent"].split("-")[1])
        self.send_response(500 if self.path == "/broken" else 204)
        self.end_headers()

    def do_POST(self):
        receiver, coding = self.server.receiver, self.headers["content-encoding"]
        body = self.rfile.read(int(self.headers["content-length"]))
        receiver.requests.add((self.path, self.headers["tenant"], coding))
        take = receiver.take_metrics if "metrics" in self.path else receiver.take_spans
        status, headers = receiver.refusal or (200, {})
        if status == 200:
            take(gzip.decompress(body) if coding == "gzip" else body)
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("content-length", str(len(receiver.response)))
        self.end_headers()
        self.wfile.write(receiver.response)

    def log_message(self, *_):
        pass


class HttpReceiver(Receiver):
    def __init__(self, test, client_certificate=ssl.CERT_REQUIRED, scheme="https", port=0):
        super().__init__()
        # The trace ids of the runs that asked for /broken.
        self.probed = []
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=FILES / "ca.crt")
        context.load_cert_chain(FILES / "server.crt", FILES / "server.key")
        context.verify_mode = client_certificate
        server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        if scheme == "https":
            server.socket = context.wrap_socket(server.socket, server_side=True)
        server.receiver, self.url = self, f"{scheme}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)


def mutual_tls(signal=""):
    return {
        f"{signal}CERTIFICATE": FILES / "ca.crt",
        f"{signal}CLIENT_CERTIFICATE": FILES / "client.crt",
        f"{signal}CLIENT_KEY": FILES / "client.key",
    }


class Exports(unittest.TestCase):
    def up(self, variables, spec=None, environment=None):
        """Starts a system with one probe, which fails by default. `variables` lack their prefix."""
        spec = spec or {"target": f"http://127.0.0.1:{free_port()}/"}
        probe = {"apiVersion": "probity/v1", "kind": "Probe", "metadata": {"name": "shop"}}
        self.launcher = self.enterContext(Launcher())
        folder = self.launcher.directory
        (folder / "probe.json").write_text(json.dumps(probe | {"spec": {"interval": "1s"} | spec}))
        variables = {f"OTEL_EXPORTER_OTLP_{k}": str(v) for k, v in variables.items()}
        environment = variables | (environment or {})
        environment["OTEL_BSP_SCHEDULE_DELAY"] = "100"
        environment["OTEL_METRIC_EXPORT_INTERVAL"] = "6000" if "targets" in spec else "200"
        self.launcher.environment = {"HOME": str(folder)}
        self.process = self.launcher.launch_up("-f", "probe.json", env=environment)

    def log(self):
        return self.launcher.log("up")

    def expect(self, condition):
        """Waits while Probity runs, and fails with the end of its log."""

        def holds():
            if condition():
                return True
            self.assertIsNone(self.process.poll(), self.log()[-3000:])
            return False

        self.assertTrue(becomes_true(holds), self.log()[-3000:])

    def status(self):
        return self.launcher.run("status").stdout

    def up_with_broken_site(self, variables):
        """Returns the list of the failed runs' trace ids, which grows."""
        site = HttpReceiver(self, scheme="http")
        self.up(variables, {"target": f"{site.url}/broken"})
        return site.probed

    def test_collector_that_is_away_for_a_minute_gets_every_bad_run(self):
        for_grpc, for_http, probed = free_port(), free_port(), []
        for url in [f"127.0.0.1:{for_grpc}", f"127.0.0.1:{for_http}/v1/traces"]:
            probed.append(self.up_with_broken_site({"TRACES_ENDPOINT": f"http://{url}"}))
            self.expect(lambda: "spans wait" in self.status())
        time.sleep(60)
        by_grpc, by_http = (list(traces) for traces in probed)

        one = GrpcReceiver(self, is_secure=False, port=for_grpc)
        other = HttpReceiver(self, scheme="http", port=for_http)

        self.assertTrue(by_grpc and by_http)
        self.expect(lambda: all(map(one.has_failed_run, by_grpc)))
        self.expect(lambda: all(map(other.has_failed_run, by_http)))
        self.expect(lambda: "traces " not in self.status())
        self.assertNotIn("will be lost", self.log())

    def test_spans_wait_after_an_answer_that_allows_a_retry(self):
        one, other = GrpcReceiver(self, is_secure=False), HttpReceiver(self, scheme="http")
        for receiver, url, refusal in [
            (one, f"http://127.0.0.1:{one.port}", grpc.StatusCode.RESOURCE_EXHAUSTED),
            (other, f"{other.url}/v1/traces", (503, {})),
        ]:
            receiver.refusal = refusal
            probed = self.up_with_broken_site({"TRACES_ENDPOINT": url})
            self.expect(lambda: "traces    prober" in self.status())

            receiver.refusal = None

            self.expect(lambda r=receiver, first=probed[0]: r.has_failed_run(first))
            self.assertNotIn("dropped", self.status())

    def test_rejected_spans_show_in_the_status(self):
        one, other = GrpcReceiver(self, is_secure=False), HttpReceiver(self, scheme="http")
        one.refusal, other.refusal = grpc.StatusCode.UNAUTHENTICATED, (401, {})
        for url in [f"http://127.0.0.1:{one.port}", f"{other.url}/v1/traces"]:
            self.up({"TRACES_ENDPOINT": url})

            self.expect(lambda: re.search(r"prober \S+: \d+ spans dropped", self.status()))
            self.assertIn("OTEL_EXPORTER_OTLP_HEADERS", self.status())

    def test_partial_success_shows_in_the_status(self):
        one, other = GrpcReceiver(self, is_secure=False), HttpReceiver(self, scheme="http")
        response = trace_pb.ExportTraceServiceResponse(partial_success={"rejected_spans": 1})
        one.response = other.response = response.SerializeToString()
        for url in [f"http://127.0.0.1:{one.port}", f"{other.url}/v1/traces"]:
            self.up({"TRACES_ENDPOINT": url})

            self.expect(lambda: re.search(r"prober \S+: \d+ spans dropped", self.status()))

    def test_redirect_and_login_page_show_in_the_status(self):
        login, gateway, page = (HttpReceiver(self, scheme="http") for _ in range(3))
        gateway.refusal = (307, {"location": f"{login.url}/v1/traces"})
        page.refusal, page.response = (200, {"content-type": "text/html"}), b"<form></form>"
        for receiver in [gateway, page]:
            self.up({"TRACES_ENDPOINT": f"{receiver.url}/v1/traces", "HEADERS": "tenant=secret"})

            self.expect(lambda: re.search(r"prober \S+: \d+ spans dropped", self.status()))
        self.assertEqual(login.requests, set())

    def test_collector_that_hangs_does_not_block_the_shutdown(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/v1/traces"
        probed = self.up_with_broken_site({"ENDPOINT": url, "TIMEOUT": 3_600_000})
        self.expect(lambda: len(probed) > 6)

        self.process.terminate()

        self.assertEqual(self.process.wait(PATIENCE_SECONDS), 0)
        self.assertIn("dropped unsent spans at shutdown", self.log())

    def test_path_of_traces_chooses_http_for_both_signals(self):
        receiver = HttpReceiver(self, scheme="http")
        self.up({"ENDPOINT": f"{receiver.url}/otlp/v1/traces"})

        self.expect(lambda: receiver.spans and receiver.series("probity.runs"))
        paths = {path for path, _, _ in receiver.requests}
        self.assertEqual(paths, {"/otlp/v1/metrics", "/otlp/v1/traces"})

    def test_grpc_to_a_port_for_http_gets_a_hint(self):
        self.up({"TRACES_ENDPOINT": HttpReceiver(self, scheme="http").url})

        self.expect(lambda: "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf" in self.log())

    def test_resource_attributes_of_the_user_win(self):
        given = "service.name=mine,service.instance.id=i%2C1,team=a%20b"
        for name, more in [("mine", {}), ("first", {"OTEL_SERVICE_NAME": "first"})]:
            receiver = HttpReceiver(self, scheme="http")
            environment = {"OTEL_RESOURCE_ATTRIBUTES": given} | more
            self.up({"TRACES_ENDPOINT": f"{receiver.url}/v1/traces"}, environment=environment)

            self.expect(lambda r=receiver: r.spans)
            expected = {("service.name", name), ("service.instance.id", "i,1"), ("team", "a b")}
            for resource in receiver.resources.copy():
                self.assertLessEqual(expected, resource)
                self.assertLessEqual({"service.version", "telemetry.sdk.name"}, set(dict(resource)))

    def test_full_outage_exports_every_bad_point(self):
        receiver, url = GrpcReceiver(self, is_secure=False), f"http://127.0.0.1:{free_port()}/"
        # One prober runs all checks. With these names, its points have more than 4 MiB.
        targets = [{"address": url, "key": f"{i:0300}"} for i in range(2200)]
        spec = {"targets": {"static": targets}, "http": {"url": "$(target.address)"}}
        spec |= {"interval": "15s", "placement": {"selector": {"matchLabels": {"zone": "a"}}}}
        self.up({"METRICS_ENDPOINT": f"http://127.0.0.1:{receiver.port}"}, spec)

        def count_bad(metric):
            return sum(s.get("probity.outcome") == "bad" for s, _ in receiver.series(metric))

        self.expect(lambda: count_bad("probity.runs") >= 2200)
        self.expect(lambda: count_bad("probity.run.duration") >= 2200)
        self.expect(lambda: len(receiver.series("probity.http.status_code")) == 2200)
        points = receiver.points.copy().values()
        self.assertGreater(sum(point.ByteSize() for point in points), 4 << 20)
        self.assertEqual(receiver.spans, set())

    def test_shared_variables_give_gzip_and_a_client_certificate_over_http(self):
        receiver = HttpReceiver(self)
        variables = {"ENDPOINT": f"{receiver.url}/otlp", "PROTOCOL": "http/protobuf"}
        self.up(variables | {"COMPRESSION": "gzip", "HEADERS": "tenant=a%20b"} | mutual_tls())

        self.expect(lambda: RUN in receiver.spans and receiver.series("probity.runs"))
        expected = {("/otlp/v1/metrics", "a b", "gzip"), ("/otlp/v1/traces", "a b", "gzip")}
        self.assertEqual(receiver.requests, expected)

    def test_variables_of_one_signal_win(self):
        for by_grpc, by_http in [("METRICS_", "TRACES_"), ("TRACES_", "METRICS_")]:
            with self.subTest(by_grpc), contextlib.ExitStack() as stack:
                stack.callback(self.doCleanups)
                self.check_two_transports(by_grpc, by_http)

    def check_two_transports(self, by_grpc, by_http):
        one, other = GrpcReceiver(self, is_secure=True), HttpReceiver(self, ssl.CERT_NONE)
        path = f"/own/{by_http.lower()}"
        variables = {
            "ENDPOINT": f"127.0.0.1:{one.port}",
            "COMPRESSION": "gzip",
            "HEADERS": "tenant=shared",
            f"{by_http}ENDPOINT": other.url + path,
            f"{by_http}PROTOCOL": "http/protobuf",
            f"{by_http}COMPRESSION": "none",
            f"{by_http}HEADERS": "tenant=own",
            f"{by_http}CERTIFICATE": FILES / "ca.crt",
        }
        self.up(variables | mutual_tls(by_grpc))

        self.expect(lambda: one.requests and other.requests)
        service = "metrics.v1.MetricsService" if by_grpc == "METRICS_" else "trace.v1.TraceService"
        self.assertEqual(one.requests, {(service, "shared")})
        self.assertEqual(other.requests, {(path, "own", None)})

    def test_unknown_scheme_means_tls(self):
        receiver = GrpcReceiver(self, is_secure=True)
        self.up({"ENDPOINT": f"grpcs://127.0.0.1:{receiver.port}"} | mutual_tls())

        self.expect(lambda: receiver.spans)

    def test_redirect_from_tls_to_clear_text_is_not_followed(self):
        secure, plain = HttpReceiver(self, ssl.CERT_NONE), HttpReceiver(self, scheme="http")
        secure.refusal = (307, {"location": f"{plain.url}/v1/traces"})
        variables = {"TRACES_ENDPOINT": f"{secure.url}/v1/traces", "HEADERS": "tenant=secret"}
        self.up(variables | {"CERTIFICATE": FILES / "ca.crt"})

        self.expect(lambda: plain.requests or "redirects are not followed" in self.log())
        self.assertTrue(secure.requests)
        self.assertEqual(plain.requests, set())

    def test_grpc_is_compressed(self):
        receiver = GrpcReceiver(self, is_secure=False)
        self.up({"METRICS_ENDPOINT": f"http://127.0.0.1:{receiver.port}", "COMPRESSION": "gzip"})

        # The receiver's refusal is the only sign of gzip that grpcio shows.
        self.expect(lambda: "Unimplemented" in self.log())
        self.assertEqual(receiver.requests, set())

    def test_plain_grpc_reads_no_certificates(self):
        receiver = GrpcReceiver(self, is_secure=False)
        variables = {"ENDPOINT": f"127.0.0.1:{receiver.port}", "INSECURE": "true"}
        self.up(variables | {"CERTIFICATE": FILES / "missing.crt"})

        self.expect(lambda: RUN in receiver.spans and receiver.series("probity.runs"))

    def test_plain_http_needs_no_authorities_on_the_host(self):
        receiver = HttpReceiver(self, scheme="http")
        variables = {"ENDPOINT": receiver.url, "PROTOCOL": "http/protobuf"}
        empty = self.enterContext(tempfile.TemporaryDirectory())
        self.up(variables, environment={"SSL_CERT_FILE": os.devnull, "SSL_CERT_DIR": empty})

        self.expect(lambda: RUN in receiver.spans and receiver.series("probity.runs"))

    def test_unusable_client_certificate_gives_a_warning(self):
        receiver = HttpReceiver(self, ssl.CERT_NONE)
        variables = {"ENDPOINT": receiver.url, "PROTOCOL": "http/protobuf"} | mutual_tls()
        variables["METRICS_CLIENT_KEY"] = FILES / "server.key"
        variables["TRACES_CLIENT_KEY"] = FILES / "missing.key"
        self.up(variables)

        self.expect(lambda: RUN in receiver.spans and receiver.series("probity.runs"))
        for warning in ["expected a certificate and its unencrypted key", "missing.key"]:
            self.assertIn(warning, self.log())

    def test_gauges_arrive_and_values_without_effect_give_warnings(self):
        receiver = HttpReceiver(self, ssl.CERT_NONE)
        variables = {"ENDPOINT": receiver.url, "PROTOCOL": "http/json", "COMPRESSION": "lz4"}
        variables |= {"CERTIFICATE": FILES / "ca.crt", "CLIENT_KEY": FILES / "client.key"}
        tls = {"ca": (FILES / "ca.crt").read_text()}
        self.up(variables, {"target": receiver.url, "http": {"tls": tls}})

        self.expect(lambda: receiver.series("probity.certificate.expiry"))
        command = ["openssl", "x509", "-enddate", "-noout", "-in", FILES / "server.crt"]
        end = subprocess.check_output(command, text=True).strip().removeprefix("notAfter=")
        expiry = receiver.series("probity.certificate.expiry")[0][1].as_int
        self.assertEqual(expiry, ssl.cert_time_to_seconds(end))
        self.expect(lambda: receiver.series("probity.http.status_code")[0][1].as_int == 204)
        phases = {s["probity.phase"] for s, _ in receiver.series("probity.run.phase.duration")}
        self.assertLessEqual({"connect", "tls", "first_byte"}, phases)
        for warning in ["http/json is read as", "lz4 is ignored", "no client certificate is sent"]:
            self.assertIn(warning, self.log())


if __name__ == "__main__":
    unittest.main()
