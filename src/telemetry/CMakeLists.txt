seshat_layer(telemetry
  SOURCES log.cc metric_registry.cc otlp_exporter.cc
    recent_log.cc repeat_limiter.cc audit_log.cc timeline.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE
    seshat_utf8 fmt::fmt opentelemetry-cpp::otlp_grpc_exporter opentelemetry-cpp::otlp_grpc_log_record_exporter
    opentelemetry-cpp::otlp_grpc_metrics_exporter opentelemetry-cpp::otlp_http_exporter
    opentelemetry-cpp::otlp_http_log_record_exporter opentelemetry-cpp::otlp_http_metric_exporter
    prometheus-cpp::core spdlog::spdlog
  TESTS audit_log_test.cc log_test.cc metric_registry_test.cc recent_log_test.cc)
