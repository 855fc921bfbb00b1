# Scheduling hints for `./dev test --all`, which runs five ctest slots on two cores. SECONDS is the expected duration.
#   busy(SECONDS TEST...)   CPU-bound tests. Each takes two slots, so at most two run at once.
#   long(SECONDS TEST...)   Tests that use less than half a core but must start early.
#   waits(SECONDS TEST...)  Tests that mostly wait, for example for nodes to start. They fill the remaining slots.
# ctest starts the highest COST first. Busy and long tests get 1000 extra, so that they start before the others.
function(busy seconds)
  math(EXPR cost "${seconds} + 1000")
  set_tests_properties(${ARGN} PROPERTIES COST ${cost} PROCESSORS 2)
endfunction()
function(long seconds)
  math(EXPR cost "${seconds} + 1000")
  set_tests_properties(${ARGN} PROPERTIES COST ${cost})
endfunction()
function(waits seconds)
  set_tests_properties(${ARGN} PROPERTIES COST ${seconds})
endfunction()

pkg_check_modules(CHECK IMPORTED_TARGET check)

# Add a test that runs `script`, a path relative to the calling folder, as a module. Further arguments are passed on.
# The test starts in the root of the tree, where Python finds the packages `tests` and `tools`.
function(python_test name script)
  file(RELATIVE_PATH module ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${script})
  string(REGEX REPLACE "[.]py$" "" module ${module})
  string(REPLACE / . module ${module})
  add_test(NAME ${name} COMMAND ${PYTHON} -B -m ${module} ${ARGN} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
endfunction()

# Add a test that fails, in place of one that cannot be built without `package`. The program itself does not need that.
function(test_lacks name package)
  add_test(NAME ${name} COMMAND sh -c "echo '${name} needs ${package}: install it, and run cmake again'; exit 1")
endfunction()

# tests/unit mirrors the source tree. Each test_NAME.c is one program; names are unique. It links the
# library of its folder, and the whole node only if it includes a test library or a higher folder.
file(GLOB_RECURSE TESTLIB_FILES CONFIGURE_DEPENDS tests/lib/*.c)
folder_library(rf_testlib FILES ${TESTLIB_FILES} LINK rf_chaos_checkers rf_node)

function(unit_test file)
  get_filename_component(name ${file} NAME_WE)
  if(NOT CHECK_FOUND)
    test_lacks(${name} "the library Check")
    return()
  endif()
  string(REGEX REPLACE ".*/tests/unit/(.*)/[^/]*$" "\\1" folder ${file})
  string(REPLACE / _ libraries rf_${folder})
  file(STRINGS ${file} includes REGEX "^#include \"(node/|redis/|config/|keyspace/[a-z_]+\\.h|tests/lib/)")
  list(FILTER includes EXCLUDE REGEX "/unit\\.h")
  if(folder STREQUAL "lib")
    set(libraries rf_testlib)
  elseif(name MATCHES "^test_rocks")
    set(libraries rf_storage_rocks rf_testlib)
  elseif(includes)
    list(APPEND libraries rf_testlib)
  elseif(folder MATCHES "^ring")
    set(libraries rf_ring_membership) # Tests of the lower folders build configurations too.
  endif()
  if(name MATCHES "^test_(model|convergent)_replay$")
    list(APPEND libraries lib::JANSSON)
  endif()
  # test_place places 100,000 clusters, to which sanitizers would add half a minute.
  if(name STREQUAL "test_place" AND CMAKE_C_FLAGS MATCHES "-fsanitize")
    add_executable(${name} ${file} ${FILES_ring_placement} ${FILES_ring} ${FILES_base})
    target_compile_options(${name} PRIVATE -O2 -fno-sanitize=all)
    target_link_options(${name} PRIVATE -fno-sanitize=all)
    set(libraries ${OUTSIDE_base})
  else()
    add_executable(${name} ${file})
    # -O0 compiles three times as fast. The hot code is in the libraries, except in these two tests.
    if(NOT name MATCHES "^test_(linearizability|place)$")
      target_compile_options(${name} PRIVATE -O0)
    endif()
  endif()
  target_link_libraries(${name} PRIVATE ${libraries} PkgConfig::CHECK m)
  add_test(NAME ${name} COMMAND ${name} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
endfunction()

file(GLOB_RECURSE UNIT_FILES CONFIGURE_DEPENDS tests/unit/test_*.c)
foreach(file ${UNIT_FILES})
  unit_test(${file})
endforeach()
set_tests_properties(test_clients test_dispatch test_place test_rocks test_rocks_compaction PROPERTIES COST 10)
set_tests_properties(test_place test_rocks_compaction PROPERTIES LABELS not_short)
set_tests_properties(test_model_replay PROPERTIES COST 20)

# The models are stand-alone scripts. model(NAME [RUNS [SEED]]) adds two tests of model/NAME.py: NAME checks the
# protocol, and NAME_mutants checks that the model can fail. An exhaustive model takes no arguments.
# Choose RUNS for about two seconds. `./dev models` runs many more seeds.
function(model_test name script)
  add_test(NAME ${name} COMMAND ${PYTHON} -B ${CMAKE_SOURCE_DIR}/model/${script}.py ${ARGN})
endfunction()
function(model name)
  model_test(${name} ${name} ${ARGN})
  model_test(${name}_mutants ${name} --mutants)
endfunction()

model(actor_gc_model)
model(bulk_model)
model(catch_up_model 200 1)
model(changes_model)
model(clock_jump_model 1000)
model(commit_queue_model)
model(collection_model 250 1)
model(convergent_model 100 1)
model(expiry_model 1000)
model(feature_level_model)
model(field_expiry_model 500)
model(fill_model)
model(flush_undo_model 300 1)
model(heartbeat_model)
model(hint_model 200 1)
model(mixed_write_model 2000 1)
model(increment_model 500 1)
model(kept_value_model)
model(range_watch_model)
model(member_reuse_model)
model(message_order_model)
model(message_routing_model)
model(move_model 3000 1)
model(notify_model)
model(quorum_model 3000 1)
model(range_tombstone_model 40 1)
model(rebuild_lock_model)
model(region_model 500 1)
model(script_cache_model)
model(set_aside_model)
model(sibling_model)
model(silent_loss_model 300 1)
model(snapshot_model 50 1)
model(stale_store_model)
model(topology_model 600 1)
model(tracking_model)
model(upload_model)
model(lock_wait_model)
model(user_replication_model)

model_test(quorum_model_n4_mutants quorum_model --mutants)
set_tests_properties(quorum_model_n4_mutants PROPERTIES ENVIRONMENT NRW=4,2,3)
# test_model_replay covers most of this model. Partition transfers, crashes and counter TTLs run only here.
model_test(partition_model partition_model 70 110900)
model_test(txn_model txn_world 30 1)
model_test(txn_model_mutants txn_world --mutants)
model_test(txn_model_scenarios txn_scenarios)
busy(6 hint_model topology_model range_tombstone_model partition_model silent_loss_model txn_model)
busy(15 changes_model convergent_model_mutants)
busy(25 changes_model_mutants)

# Set `out` to the files that contain `pattern`. The search runs at configure time, and a change to
# tests/mutants/list.h triggers a new one.
function(files_with pattern out)
  set(found)
  foreach(file ${ARGN})
    file(STRINGS ${file} lines REGEX ${pattern} LIMIT_COUNT 1)
    if(lines)
      list(APPEND found ${file})
    endif()
  endforeach()
  set(${out} ${found} PARENT_SCOPE)
endfunction()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/mutants/list.h)

# Set `out` to a copy of the production file `path` with the patches of tests/mutants/ that name it, and
# add the rule that writes the copy. If the file is gone, the rule fails and names the patches.
function(patched_copy path out)
  set(copy ${CMAKE_CURRENT_BINARY_DIR}/mutants/${path})
  set(apply ${CMAKE_SOURCE_DIR}/tests/mutants/apply.py)
  file(GLOB source ${CMAKE_SOURCE_DIR}/${path})
  add_custom_command(OUTPUT ${copy} COMMAND ${PYTHON} -B ${apply} ${path} ${copy} ${PATCHES_${path}}
    DEPENDS ${apply} ${source} ${PATCHES_${path}} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
    COMMENT "Adding mutants to a copy of ${path}" VERBATIM)
  set(${out} ${copy} PARENT_SCOPE)
endfunction()
file(GLOB PATCHES CONFIGURE_DEPENDS tests/mutants/*.patch)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PATCHES})
foreach(patch ${PATCHES})
  file(STRINGS ${patch} paths REGEX "^[+][+][+] b/")
  list(TRANSFORM paths REPLACE "^[+]+ b/" "")
  foreach(path ${paths})
    list(APPEND PATCHED_PATHS ${path})
    list(APPEND PATCHES_${path} ${patch})
  endforeach()
endforeach()
list(REMOVE_DUPLICATES PATCHED_PATHS)
list(REMOVE_ITEM PATCHED_PATHS storage/rocks.c) # Only tests/crash links RocksDB with mutants.
python_test(mutant_patches tests/mutants/apply_test.py)

# Production code with the mutants of tests/mutants/list.h compiled in. Only files that contain a mutant are
# compiled again. They form an object library, so the linker takes them before the ordinary libraries,
# which define the same functions.
files_with("MUTANT[(]|COVERAGE_MARK[(]" MUTANT_FILES ${CORE_FILES})
foreach(path ${PATCHED_PATHS})
  patched_copy(${path} copy)
  list(REMOVE_ITEM MUTANT_FILES ${CMAKE_SOURCE_DIR}/${path})
  list(APPEND MUTANT_FILES ${copy})
endforeach()
add_library(rf_mutant_files OBJECT ${MUTANT_FILES})
target_compile_definitions(rf_mutant_files PRIVATE RINGFORT_MUTANTS)
target_link_libraries(rf_mutant_files PRIVATE ${OUTSIDE_base})
add_library(rf_mutants INTERFACE)
target_sources(rf_mutants INTERFACE $<TARGET_OBJECTS:rf_mutant_files>)
target_compile_definitions(rf_mutants INTERFACE RINGFORT_MUTANTS)
target_link_libraries(rf_mutants INTERFACE rf_testlib)
foreach(name test_txn_scenarios test_page_gc test_notify test_edit test_feature_level test_convergent_replay
             test_slow_commits test_commit_queue)
  if(TARGET ${name})
    target_link_libraries(${name} PRIVATE rf_mutants)
    set_tests_properties(${name} PROPERTIES LABELS not_short) # The short suite compiles no file twice.
  endif()
endforeach()

# The simulator runs production code against a simulated network, disk and clock. ringfort-sim-mutants
# is the same program with the mutants of tests/mutants/list.h, which it enables one at a time.
file(GLOB_RECURSE SIM_FILES CONFIGURE_DEPENDS tests/sim/*.c)
list(FILTER SIM_FILES EXCLUDE REGEX "/tests/sim/(gossip|scale)/")
set(SIM_MAIN ${SIM_FILES})
list(FILTER SIM_MAIN INCLUDE REGEX "/(main|sim|sim_main)\\.c$")
if(SIM_MAIN)
  files_with("MUTANT[(]|RINGFORT_MUTANTS|TRANSCRIPTS_DIRECTORY" SIM_OWN_FILES ${SIM_FILES})
  list(REMOVE_ITEM SIM_FILES ${SIM_OWN_FILES})
  add_library(sim_files OBJECT ${SIM_FILES})
  add_executable(ringfort-sim ${SIM_OWN_FILES} $<TARGET_OBJECTS:sim_files>)
  target_link_libraries(ringfort-sim PRIVATE rf_testlib)
  add_executable(ringfort-sim-mutants ${SIM_OWN_FILES} $<TARGET_OBJECTS:sim_files>)
  target_compile_definitions(ringfort-sim-mutants PRIVATE
                             TRANSCRIPTS_DIRECTORY="${CMAKE_SOURCE_DIR}/tests/transcripts")
  target_link_libraries(ringfort-sim-mutants PRIVATE rf_mutants)
endif()

# These folders define their own targets and tests.
foreach(folder sim sim/gossip sim/scale fuzz transcripts bench bench/instructions e2e apps compat/differential crash chaos drill packaging upgrade docs)
  if(EXISTS ${CMAKE_SOURCE_DIR}/tests/${folder}/CMakeLists.txt)
    add_subdirectory(tests/${folder})
  endif()
endforeach()

# The scale and soak tests run only on request, but their checkers are tested here.
python_test(scale_outages tests/scale/outages_test.py)
python_test(soak_clients tests/soak/clients_test.py)
python_test(soak_growth tests/soak/growth_test.py)

# `./dev test NAME` builds the targets that the test's command and its REQUIRED_FILES name.
python_test(select_tests tools/select_tests_test.py ${CMAKE_BINARY_DIR})

python_test(support_cases tests/support/cases_test.py)
python_test(packages tools/packages_test.py)
python_test(services tools/services_test.py)
python_test(qualify tools/qualify/qualify_test.py)
python_test(coverage_rules tools/coverage_test.py)

# Checks of the source tree and the documents, each with a negative test.
python_test(tidy tools/tidy.py ${CMAKE_BINARY_DIR})
set_tests_properties(tidy PROPERTIES REQUIRED_FILES $<TARGET_FILE:ringfort>)
python_test(tidy_negative tools/tidy_test.py)
python_test(incomplete_type tests/unit/redis/types/incomplete_type.py ${CMAKE_BINARY_DIR})
add_test(NAME format COMMAND ${CMAKE_SOURCE_DIR}/tools/format.sh)
busy(60 format)
add_test(NAME format_changed COMMAND ${CMAKE_SOURCE_DIR}/tools/format.sh --changed) # For the short suite.
python_test(format_negative tools/format_test.py)
python_test(lint tools/lint.py ${CMAKE_BINARY_DIR})
python_test(lint_negative tools/lint_test.py ${CMAKE_BINARY_DIR})
busy(40 lint)
python_test(python_style tools/python_style.py)
busy(60 python_style)
python_test(python_style_changed tools/python_style.py --changed) # For the short suite.
python_test(python_style_negative tools/python_style_test.py)
