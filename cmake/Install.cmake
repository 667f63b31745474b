# `cmake --install`: the program, its systemd unit, man page, completions, manual and examples.
# Needs only the target `seshat`. Writes nothing outside the prefix.
include(GNUInstallDirs)
find_program(SESHAT_PYTHON3 python3 HINTS /usr/bin REQUIRED)

install(TARGETS seshat)
install(FILES README.md CHANGELOG.md LICENSE TYPE DOC)
install(DIRECTORY docs TYPE DOC)
# Beside docs/, where the manual's links expect them.
install(DIRECTORY proto TYPE DOC FILES_MATCHING PATTERN "*.proto")
install(FILES packaging/seshat.toml monitoring/alerts.yml monitoring/dashboard.json
              monitoring/prometheus.yml
        DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples)

# These are generated during the installation, because `--prefix` is not known before.
install(CODE "
  set(source \"${CMAKE_SOURCE_DIR}/packaging\")
  set(python \"${SESHAT_PYTHON3}\")
  set(built_program \"$<TARGET_FILE:seshat>\")
  set(bin \"${CMAKE_INSTALL_BINDIR}\")
  set(share \"${CMAKE_INSTALL_DATAROOTDIR}\")")
install(CODE [[
  get_filename_component(prefix "${CMAKE_INSTALL_PREFIX}/" ABSOLUTE)
  cmake_path(APPEND prefix "${bin}" seshat OUTPUT_VARIABLE SESHAT_PROGRAM)
  cmake_path(APPEND prefix "${share}" OUTPUT_VARIABLE share)
  execute_process(COMMAND mktemp -d OUTPUT_VARIABLE generated OUTPUT_STRIP_TRAILING_WHITESPACE
                  COMMAND_ERROR_IS_FATAL ANY)
  configure_file("${source}/seshat.service.in" "${generated}/seshat.service" @ONLY)
  execute_process(COMMAND "${python}" -B "${source}/write-manual" "${built_program}"
                          "${generated}/share"
                  COMMAND_ERROR_IS_FATAL ANY)
  file(INSTALL "${generated}/seshat.service" DESTINATION "${prefix}/lib/systemd/system")
  file(INSTALL "${generated}/share/" DESTINATION "${share}")
  file(REMOVE_RECURSE "${generated}")
]])
