seshat_layer(base
  SOURCES
    byte_text.cc check.cc error.cc glob_pattern.cc hmac.cc integer_text.cc number_text.cc random.cc
    slot.cc slot_set.cc trace_context.cc
    fiber.cc float80.cc setting_text.cc text_files.cc
  PUBLIC seshat_protozero
  PRIVATE absl::strings Boost::context fmt::fmt OpenSSL::Crypto PkgConfig::mpfr
  TESTS
    argument_text_test.cc error_test.cc hmac_test.cc mutex_test.cc number_text_test.cc
    random_test.cc slot_set_test.cc slot_test.cc strong_id_test.cc trace_context_test.cc
    wire_format_test.cc
    fiber_test.cc float80_test.cc setting_text_test.cc
  TEST_LIBRARIES rapidcheck_gtest)
if(SESHAT_SANITIZE)
  # Boost.Context enters and leaves a new stack in places where no sanitizer can be told of it.
  set_source_files_properties(fiber.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
                                                  COMPILE_OPTIONS -fno-sanitize=all)
endif()
