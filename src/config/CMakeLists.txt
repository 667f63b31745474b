seshat_layer(config
  SOURCES
    component_options.cc config_checks.cc config_rewrite.cc config_sources.cc config_values.cc
    node_config.cc otel_variables.cc redis_conf.cc redis_import.cc redis_parameters.cc
    secret_files.cc shard_settings.cc
  PUBLIC
    seshat::balance seshat::clients seshat::telemetry
  PRIVATE
    seshat::net seshat::objects seshat::service seshat::storage fmt::fmt tomlplusplus::tomlplusplus
  TESTS
    node_config_test.cc redis_import_test.cc)
target_compile_definitions(seshat_config PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
