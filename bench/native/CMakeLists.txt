# The benchmark's own programs. Only scripts/bench and scripts/bench-cloud build them.
foreach(program bare_log delay_line plain_load resp_load)
  add_executable(${program} EXCLUDE_FROM_ALL ${program}.cc)
endforeach()
