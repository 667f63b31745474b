"""A collector for OpenTelemetry that keeps what real requests bring, by gRPC and by HTTP."""

import collections
import concurrent.futures
import gzip
import http.server
import threading

import grpc
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2 as logs
from opentelemetry.proto.collector.metrics.v1 import metrics_service_pb2 as metrics
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2 as traces

Span = collections.namedtuple("Span", "node trace id parent name start end attributes")


def plain(attributes):
    """Attributes as a dictionary."""
    return {each.key: getattr(each.value, each.value.WhichOneof("value") or "string_value")
            for each in attributes}


class Collector:
    """Keeps everything by the node that sent it. `endpoint` is for telemetry.otlp_endpoint."""

    def __init__(self, protocol):
        self.spans = []
        self.metrics = collections.defaultdict(dict)  # by node and name: the newest
        self.logs = collections.defaultdict(list)     # by node: messages
        self.severities = {}                          # by message
        self.headers = {}                             # of the last request
        self.resource = {}                            # likewise: its attributes
        self._stop = getattr(self, f"_serve_{protocol}")()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stop()

    def trace_of(self, span):
        return [each for each in self.spans if each.trace == span.trace]

    def _node_of(self, resource):
        self.resource = plain(resource.resource.attributes)
        return self.resource["seshat.node.id"]

    def _take_traces(self, request):
        for resource in request.resource_spans:
            node = self._node_of(resource)
            for scope in resource.scope_spans:
                for span in scope.spans:
                    self.spans.append(Span(
                        int(node), span.trace_id.hex(), span.span_id.hex(), span.parent_span_id.hex(),
                        span.name, span.start_time_unix_nano, span.end_time_unix_nano,
                        plain(span.attributes)))
        return traces.ExportTraceServiceResponse()

    def _take_metrics(self, request):
        for resource in request.resource_metrics:
            node = self._node_of(resource)
            for scope in resource.scope_metrics:
                for metric in scope.metrics:
                    self.metrics[int(node)][metric.name] = metric
        return metrics.ExportMetricsServiceResponse()

    def _take_logs(self, request):
        for resource in request.resource_logs:
            node = self._node_of(resource)
            for scope in resource.scope_logs:
                self.logs[int(node)] += [each.body.string_value for each in scope.log_records]
                self.severities |= {each.body.string_value: each.severity_text
                                    for each in scope.log_records}
        return logs.ExportLogsServiceResponse()

    def _note_headers(self, call):
        self.headers = dict(call.invocation_metadata())

    def _services(self):
        """By path over HTTP, and by name over gRPC."""
        package = "opentelemetry.proto.collector"
        return {
            "/v1/traces": (f"{package}.trace.v1.TraceService", traces.ExportTraceServiceRequest,
                           self._take_traces),
            "/v1/metrics": (f"{package}.metrics.v1.MetricsService",
                            metrics.ExportMetricsServiceRequest, self._take_metrics),
            "/v1/logs": (f"{package}.logs.v1.LogsService", logs.ExportLogsServiceRequest,
                         self._take_logs),
        }

    def _serve_grpc(self):
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
        for name, request, take in self._services().values():
            handler = grpc.unary_unary_rpc_method_handler(
                lambda message, call, take=take: self._note_headers(call) or take(message),
                request.FromString,
                lambda answer: answer.SerializeToString())
            server.add_generic_rpc_handlers(
                [grpc.method_handlers_generic_handler(name, {"Export": handler})])
        self.endpoint = f"http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        return lambda: server.stop(None).wait()

    def _serve_http(self):
        services = self._services()
        collector = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.headers.get("Content-Encoding") == "gzip":
                    body = gzip.decompress(body)
                collector.headers = {name.lower(): value for name, value in self.headers.items()}
                # self.path would hide a doubled slash.
                _, request, take = services[self.requestline.split()[1]]
                answer = take(request.FromString(body)).SerializeToString()
                self.send_response(200)
                self.send_header("Content-Type", "application/x-protobuf")
                self.send_header("Content-Length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.endpoint = f"http://127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever)
        thread.start()

        def stop():
            server.shutdown()
            thread.join()
            server.server_close()

        return stop
