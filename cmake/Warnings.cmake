# Warnings are errors in every build; sanitizers and coverage are whole-program choices.
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor -Wold-style-cast
                    -Wcast-qual -Woverloaded-virtual -Wimplicit-fallthrough -Werror)
# Debian's Abseil includes <ciso646>, which libstdc++ answers with a #warning.
add_compile_options(-Wno-cpp)
# Frame pointers cost nothing measurable and make every stack in production readable.
add_compile_options(-fno-omit-frame-pointer)
# __FILE__ is relative to the checkout, so that all clones share ccache's objects.
add_compile_options(-fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
# Every replica must compute what baseline x86-64 does: a * b + c rounds twice, and char is signed.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" OR CMAKE_CXX_FLAGS MATCHES "(^| )-m")
  add_compile_options(-ffp-contract=off -fsigned-char -Wno-psabi)
endif()

if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  add_compile_options(-Wthread-safety -Werror=thread-safety)
  # Unlike GCC, clang reports that RapidCheck's templates use std::aligned_storage.
  add_compile_options(-Wno-deprecated-declarations)
  # Asio 1.22 does not recognise clang's standard coroutines by itself.
  add_compile_definitions(ASIO_HAS_CO_AWAIT ASIO_HAS_STD_COROUTINE)
else()
  # These depend on the optimizer, and report false positives inside std::string and std::optional.
  add_compile_options(-Wno-restrict -Wno-maybe-uninitialized -Wno-dangling-pointer
                      -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endif()

# Several files in one: what one names may shadow what another does. Each file alone is checked by
# scripts/check.
if(CMAKE_UNITY_BUILD)
  add_compile_options(-Wno-shadow)
  if(NOT CMAKE_CXX_COMPILER_ID MATCHES "Clang")
    add_compile_options(-Wno-subobject-linkage)
    # Below 1 GiB, g++'s garbage collection costs a tenth of the time and frees little.
    add_compile_options(--param=ggc-min-heapsize=1048576)
  endif()
endif()

if(SESHAT_SANITIZE)
  add_compile_options(-fsanitize=${SESHAT_SANITIZE} -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${SESHAT_SANITIZE})
endif()
if(SESHAT_FUZZERS)
  # libFuzzer is guided only by the code that is instrumented.
  add_compile_options(-fsanitize=fuzzer-no-link)
  add_link_options(-fsanitize=fuzzer-no-link)
endif()
if(SESHAT_COVERAGE)
  add_compile_options(--coverage)
  add_link_options(--coverage)
endif()
if(SESHAT_PROFILE STREQUAL "generate")
  add_compile_options(-fprofile-generate -fprofile-update=atomic)
  add_link_options(-fprofile-generate)
elseif(SESHAT_PROFILE STREQUAL "use")
  # Code that the training does not run is optimized as usual, instead of for size. So are the
  # few functions whose control flow differs between the two builds.
  add_compile_options(-fprofile-use -fprofile-partial-training -fprofile-correction
                      -Wno-missing-profile -Wno-coverage-mismatch)
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION ON)
endif()
