# The simulator: the real core, driver, service and commands on simulated clock, network and disk.
add_library(seshat_sim_lib STATIC
  append_history.cc
  append_history_file.cc
  append_workload.cc
  archive_checks.cc
  archiver.cc
  clients.cc
  clock_bounds.cc
  connection.cc
  disk.cc
  executor.cc
  expiry_history.cc
  expiry_story.cc
  function_story.cc
  group_time_check.cc
  invariants.cc
  job_clients.cc
  job_ledger.cc
  job_story.cc
  key_group.cc
  key_model.cc
  linearizability.cc
  linearization_search.cc
  machine_clock.cc
  memberships.cc
  nemesis.cc
  network.cc
  node.cc
  observed_machine.cc
  page_story.cc
  personality.cc
  precedence_graph.cc
  probe.cc
  promise_checks.cc
  quorum_reach.cc
  read_audit.cc
  retry_story.cc
  scheduler.cc
  script.cc
  script_lease_check.cc
  script_steps.cc
  script_text.cc
  script_words.cc
  script_world.cc
  simulation.cc
  slow_apply.cc
  snapshots.cc
  timed_writes.cc
  token_story.cc
  totals.cc
  waiter_drill.cc
  workload.cc
  write_census.cc
  world.cc
  story.cc
  contention_story.cc
  database_story.cc
  mixed_story.cc
  order_story.cc
  pair_story.cc
  relay_story.cc
  shard_checks.cc
  shard_operator.cc
  shard_simulation.cc
  bundle_drills.cc
  drill.cc)
target_include_directories(seshat_sim_lib PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(seshat_sim_lib
  PUBLIC seshat::balance seshat::base seshat::ports seshat::proto seshat::raft seshat::resp
    seshat::service
  PRIVATE seshat::archive seshat::objects fmt::fmt nlohmann_json::nlohmann_json)

add_executable(seshat-sim arguments.cc main.cc)
target_link_libraries(seshat-sim PRIVATE seshat_sim_lib fmt::fmt)
if(NOT SESHAT_SANITIZE)
  target_link_libraries(seshat-sim PRIVATE PkgConfig::jemalloc)  # a quarter faster
endif()
add_dependencies(unit_tests seshat-sim)

if(SESHAT_TESTS)
  seshat_test(sim_test
    SOURCES append_history_test.cc checks_test.cc linearizability_test.cc node_test.cc script_test.cc
      simulation_test.cc cuts_test.cc expiry_history_test.cc jobs_test.cc
    LIBRARIES seshat_sim_lib seshat::base seshat::ports seshat::raft seshat::proto
      seshat::archive seshat::objects seshat::test_support fmt::fmt
    LABELS sim)

  add_test(NAME sim.script
    COMMAND seshat-sim --script ${CMAKE_CURRENT_SOURCE_DIR}/testdata/scenarios/election.txt)
  set_tests_properties(sim.script PROPERTIES TIMEOUT 60 LABELS sim)

  # The bugs that the simulator must find stand in patches: they are to apply still.
  add_test(NAME sim.seeded_bugs
    COMMAND /usr/bin/python3 -B ${CMAKE_SOURCE_DIR}/scripts/find-seeded-bugs --check)
  set_tests_properties(sim.seeded_bugs PROPERTIES TIMEOUT 60 LABELS sim)

  # Unoptimized builds run few seeds, so that the suite stays quick; a night runs millions:
  # seshat-sim --seeds 1..1000000 --jobs 8.
  if(CMAKE_BUILD_TYPE STREQUAL "Debug" OR SESHAT_SANITIZE)
    set(default_seeds 5)
  else()
    set(default_seeds 400)
  endif()
  set(SESHAT_SIM_SEEDS ${default_seeds} CACHE STRING "Seeds of each kind that CTest simulates")
  # Fresh ones each day: what was simulated yesterday has held.
  string(TIMESTAMP today "%Y%m%d" UTC)
  set(first_seed ${today}0000)
  math(EXPR last_seed "${first_seed} + ${SESHAT_SIM_SEEDS} - 1")
  # These need only CPU time, which the process tests leave unused while they wait. So they start
  # first, run one after another at the lowest priority, and have a job of scripts/test to themselves.
  function(seshat_simulation nodes mode seconds last_seed)
    add_test(NAME sim.${nodes}_nodes_${mode}
      COMMAND nice -n 19 $<TARGET_FILE:seshat-sim> --seeds ${first_seed}..${last_seed}
              --nodes ${nodes} --seconds ${seconds} --mode ${mode} --jobs 2)
    set_tests_properties(sim.${nodes}_nodes_${mode} PROPERTIES
      TIMEOUT 3600 COST 4000 RESOURCE_LOCK idle_cpu LABELS sim)
  endfunction()
  seshat_simulation(3 safety 20 ${last_seed})
  seshat_simulation(5 liveness 20 ${last_seed})
  math(EXPR last_seed "${first_seed} + ${SESHAT_SIM_SEEDS} / 4")
  seshat_simulation(4 shards 8 ${last_seed})
  math(EXPR last_seed "${first_seed} + ${SESHAT_SIM_SEEDS} / 20")
  seshat_simulation(4 archive 8 ${last_seed})
  # The target of a canceled split has a base, and ends during an outage of the store.
  add_test(NAME sim.canceled_split_leaves_no_gap
    COMMAND seshat-sim --seed 202612290010 --nodes 4 --seconds 8 --mode archive --ttl-clients 0
      --without deaf-coordinator)
  set_tests_properties(sim.canceled_split_leaves_no_gap PROPERTIES LABELS sim)
  # Its nodes are all restarted, with wall clocks that disagree, just before the faults end.
  add_test(NAME sim.late_agreement_on_time
    COMMAND seshat-sim --seed 7103655 --nodes 4 --seconds 8 --mode shards --ttl-clients 0
      --without deaf-coordinator)
  set_tests_properties(sim.late_agreement_on_time PROPERTIES LABELS sim)
  # A TimeoutNow that was sent during the faults arrives after the cluster has recovered.
  add_test(NAME sim.late_timeout_now
    COMMAND seshat-sim --seed 1553427013 --nodes 4 --seconds 8 --mode shards
      --without deaf-coordinator)
  set_tests_properties(sim.late_timeout_now PROPERTIES LABELS sim)
endif()
