# The preset `coverage`, on which tools/coverage.py runs the deterministic tests.
#
# Only the pure folders of the server are measured. The code marked (shell) in layers.txt is tested with real
# processes, and the tests themselves are not of interest.
set(measured ${PURE_FOLDERS})
list(FILTER measured INCLUDE REGEX "^(base|ring|gossip|quorum|txn|keyspace|node|redis|config)(/|$)")

set(units)
foreach(folder ${measured})
  string(REPLACE / _ library rf_${folder})
  target_compile_options(${library} PRIVATE --coverage)
  target_link_options(${library} INTERFACE --coverage)
  file(GLOB files tests/unit/${folder}/test_*.c)
  foreach(file ${files})
    get_filename_component(name ${file} NAME_WE)
    if(NOT TEST ${name})
      continue()
    endif()
    # The tests outside the short suite are too slow without optimisation, or run a second copy of the code, with mutants.
    get_test_property(${name} LABELS labels)
    if(NOT "not_short" IN_LIST labels)
      list(APPEND units ${name})
    endif()
  endforeach()
endforeach()

list(JOIN units "\n" text)
file(WRITE ${CMAKE_BINARY_DIR}/coverage_units.txt "${text}\n")
add_custom_target(coverage_programs)
add_dependencies(coverage_programs transcripts ringfort-sim ${units})
