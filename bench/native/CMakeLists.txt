# The benchmark's own programs. Only scripts/bench builds them.
foreach(program bare_log resp_load)
  add_executable(${program} EXCLUDE_FROM_ALL ${program}.cc)
endforeach()
