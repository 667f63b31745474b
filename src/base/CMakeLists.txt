seshat_layer(base
  HEADERS
    include/seshat/base/ascii_case.h
    include/seshat/base/big_endian.h
    include/seshat/base/check.h
    include/seshat/base/entry_rules.h
    include/seshat/base/error.h
    include/seshat/base/hmac.h
    include/seshat/base/host_port.h
    include/seshat/base/ids.h
    include/seshat/base/log_level.h
    include/seshat/base/mutex.h
    include/seshat/base/random.h
    include/seshat/base/size_limits.h
    include/seshat/base/slot.h
    include/seshat/base/slot_set.h
    include/seshat/base/strong_id.h
    include/seshat/base/time.h
    include/seshat/base/trace_context.h
    include/seshat/base/try.h
    include/seshat/base/unique_function.h
  SOURCES check.cc error.cc hmac.cc random.cc slot.cc slot_set.cc trace_context.cc
  PRIVATE OpenSSL::Crypto
  TESTS error_test.cc hmac_test.cc mutex_test.cc random_test.cc slot_test.cc strong_id_test.cc
    slot_set_test.cc trace_context_test.cc)
