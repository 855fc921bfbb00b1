# `./dev test` has five places on two cores. busy(SECONDS TEST...): these keep a core busy and take two of
# them; waits(SECONDS TEST...): these mostly wait, for partitions that move, nodes that start, time that passes.
# So neither a core is idle nor a cluster starved: two of the busy ones run, and one that waits. For that the
# busy ones come first, or others would fill their places; the longest of each begin, or one runs alone in the end.
# long(SECONDS TEST...): these need a core for less than half of their time, and must begin early all the same.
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

# tests/unit mirrors the source tree. Each test_NAME.c is one program; names are unique. Tests of base/
# and ring/ link only those libraries, and only tests of the shell and of RocksDB link RocksDB.
file(GLOB TESTLIB_FILES CONFIGURE_DEPENDS tests/lib/*.c)
folder_library(rf_testlib FILES ${TESTLIB_FILES} LINK rf_node_pure rf_storage_memory)

function(unit_test file)
  get_filename_component(name ${file} NAME_WE)
  set(libraries rf_testlib rf_node_pure rf_storage_memory)
  if(file MATCHES "/tests/unit/base/")
    set(libraries rf_base)
  elseif(file MATCHES "/tests/unit/ring/")
    set(libraries rf_ring)
  elseif(file MATCHES "/tests/unit/quorum/([a-z]+)/")
    # Only the folder and those below it, unless the test uses the whole quorum or a test library.
    set(folder ${CMAKE_MATCH_1})
    file(STRINGS ${file} includes REGEX "^#include \"(node/|quorum/[a-z_]+\\.h|tests/lib/)")
    list(FILTER includes EXCLUDE REGEX "/unit\\.h")
    if(NOT includes)
      set(libraries rf_quorum_${folder})
    endif()
  elseif(file MATCHES "/tests/unit/(node/(io|cli)/|storage/test_rocks)")
    list(PREPEND libraries rf_node rf_storage_rocks)
  endif()
  if(name STREQUAL "test_model_replay")
    if(NOT JANSSON_FOUND)
      message(STATUS "Without libjansson there is no ${name}: ./dev deps")
      return()
    endif()
    list(APPEND libraries PkgConfig::JANSSON)
  endif()
  if(name STREQUAL "test_place") # A hundred thousand clusters: sanitizers would make half a minute more of them.
    add_executable(${name} ${file} ${RING_FILES} ${BASE_FILES})
    target_compile_options(${name} PRIVATE -O2 -fno-sanitize=all)
    target_link_options(${name} PRIVATE -fno-sanitize=all)
    set(libraries ${BASE_LIBRARIES})
  else()
    add_executable(${name} ${file})
    # Compiled in a third of the time: what works for long is in the libraries, but for test_linearizability.
    if(CMAKE_C_FLAGS MATCHES "-fsanitize=address" AND NOT name STREQUAL "test_linearizability")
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
set_tests_properties(test_cache test_linearizability test_memory test_place test_rocks PROPERTIES COST 10)
if(TEST test_model_replay)
  set_tests_properties(test_model_replay PROPERTIES COST 20)
endif()

# These models have no trace to replay: they run by themselves, and show that they can fail.
find_program(MODEL_PYTHON python3 REQUIRED)
add_test(NAME hint_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/hint_model.py 500 1)
add_test(NAME hint_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/hint_model.py --mutants)
add_test(NAME topology_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/topology_model.py 1500 1)
add_test(NAME topology_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/topology_model.py --mutants)
add_test(NAME rebuild_lock_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/rebuild_lock_model.py)
add_test(NAME rebuild_lock_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/rebuild_lock_model.py --mutants)
add_test(NAME actor_gc_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/actor_gc_model.py)
add_test(NAME actor_gc_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/actor_gc_model.py --mutants)
add_test(NAME expiry_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/expiry_model.py 4000)
add_test(NAME expiry_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/expiry_model.py --mutants)
add_test(NAME range_tombstone_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/range_tombstone_model.py 100 1)
add_test(NAME range_tombstone_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/range_tombstone_model.py --mutants)
# test_model_replay replays most of this one; full syncs, crashes and times to live of counters run here only.
add_test(NAME partition_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/partition_model.py 150 110900)
add_test(NAME mset_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/mset_model.py 4000 1)
add_test(NAME mset_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/mset_model.py --mutants)
add_test(NAME blob_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/blob_model.py 1000 1)
add_test(NAME blob_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/blob_model.py --mutants)
add_test(NAME silent_loss_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/silent_loss_model.py 700 1)
add_test(NAME silent_loss_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/silent_loss_model.py --mutants)
add_test(NAME sibling_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/sibling_model.py)
add_test(NAME sibling_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/sibling_model.py --mutants)
busy(15 hint_model topology_model range_tombstone_model partition_model mset_model blob_model silent_loss_model)

# Those of the files that match, in `out`. It is looked for when CMake runs; a new bug is a new name in
# base/mutant.h, and makes it run.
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
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/base/mutant.h)

# Production code with the known bugs of base/mutant.h in it, for programs that switch them on one by one.
# Files that have none are not compiled again. The others are objects, no library: so all of them are there
# before the linker looks for anything in the libraries, which have the same functions without bugs.
files_with("MUTANT[(]|COVERAGE_MARK[(]" MUTANT_FILES ${STORAGE_FILES} ${NODE_PURE_FILES} ${QUORUM_FILES} ${GOSSIP_FILES}
           ${RING_FILES} ${BASE_FILES})
add_library(rf_mutant_files OBJECT ${MUTANT_FILES})
target_compile_definitions(rf_mutant_files PRIVATE RINGFORT_MUTANTS)
add_library(rf_mutants INTERFACE)
target_sources(rf_mutants INTERFACE $<TARGET_OBJECTS:rf_mutant_files>)
target_compile_definitions(rf_mutants INTERFACE RINGFORT_MUTANTS)
target_link_libraries(rf_mutants INTERFACE rf_testlib rf_node_pure rf_storage_memory m)

# The simulator is production code and a model of the world in one program. ringfort-sim-mutants comes
# from the same sources with the known bugs of base/mutant.h in them, to be switched on one by one.
file(GLOB_RECURSE SIM_FILES CONFIGURE_DEPENDS tests/sim/*.c)
list(FILTER SIM_FILES EXCLUDE REGEX "/tests/sim/gossip/")
set(SIM_MAIN ${SIM_FILES})
list(FILTER SIM_MAIN INCLUDE REGEX "/(main|sim|sim_main)\\.c$")
if(SIM_MAIN)
  files_with("MUTANT[(]|RINGFORT_MUTANTS|TRANSCRIPTS_DIRECTORY" SIM_OWN_FILES ${SIM_FILES})
  list(REMOVE_ITEM SIM_FILES ${SIM_OWN_FILES})
  add_library(sim_files OBJECT ${SIM_FILES})
  add_executable(ringfort-sim ${SIM_OWN_FILES} $<TARGET_OBJECTS:sim_files>)
  target_link_libraries(ringfort-sim PRIVATE rf_testlib rf_node_pure rf_storage_memory m)
  add_executable(ringfort-sim-mutants ${SIM_OWN_FILES} $<TARGET_OBJECTS:sim_files>)
  target_compile_definitions(ringfort-sim-mutants PRIVATE
                             TRANSCRIPTS_DIRECTORY="${CMAKE_SOURCE_DIR}/tests/transcripts")
  target_link_libraries(ringfort-sim-mutants PRIVATE rf_mutants)
endif()

# What else these folders build and run they say themselves.
foreach(folder sim sim/gossip fuzz transcripts bench e2e compat/differential crash chaos docs)
  if(EXISTS ${CMAKE_SOURCE_DIR}/tests/${folder}/CMakeLists.txt)
    add_subdirectory(tests/${folder})
  endif()
endforeach()

# The house rules that no compiler knows, and proof that their alarm rings.
add_test(NAME tidy COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/cmake/tidy.py ${CMAKE_BINARY_DIR})
add_test(NAME tidy_alarm COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/cmake/tidy_test.py)
add_test(NAME format COMMAND ${CMAKE_SOURCE_DIR}/cmake/format.sh)
