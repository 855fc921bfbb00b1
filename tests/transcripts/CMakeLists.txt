# Stories of a cluster in virtual time: NAME.txt is a script and what it tells.
file(GLOB TRANSCRIPTS CONFIGURE_DEPENDS */*.txt)
file(GLOB RUNNER_FILES CONFIGURE_DEPENDS runner/*.c)
list(FILTER RUNNER_FILES EXCLUDE REGEX "/mutants\\.c$")
add_executable(transcripts ${RUNNER_FILES})
target_link_libraries(transcripts PRIVATE rf_testlib rf_node_pure rf_storage_memory m)
add_test(NAME transcripts COMMAND transcripts ${TRANSCRIPTS})

# A runner that never differs proves nothing.
add_test(NAME transcript_alarm COMMAND transcripts ${CMAKE_CURRENT_SOURCE_DIR}/runner/alarm/wrong.txt)
set_tests_properties(transcript_alarm PROPERTIES
  ENVIRONMENT UPDATE=0 PASS_REGULAR_EXPRESSION "wrong.txt: line 3 of the story")

# The same stories with the known bugs of base/mutant.h: `./dev sim --mutants` asks which of them a story notices.
add_executable(transcripts-mutants ${RUNNER_FILES} runner/mutants.c)
set_target_properties(transcripts-mutants PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_link_libraries(transcripts-mutants PRIVATE rf_mutants)
add_test(NAME transcript_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/runner/mutants.py
         $<TARGET_FILE:transcripts-mutants> ${CMAKE_CURRENT_SOURCE_DIR})
busy(20 transcript_mutants)

# What RF.SESSION promises, in random stories; and a bug that breaks it must be found by them.
add_test(NAME sessions COMMAND transcripts --sessions 100)
add_test(NAME sessions_alarm COMMAND transcripts-mutants --sessions 40)
set_tests_properties(sessions_alarm PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=session_forgets PASS_REGULAR_EXPRESSION "a session has read less than before")
add_test(NAME sessions_free_alarm COMMAND transcripts-mutants --sessions 1)
set_tests_properties(sessions_free_alarm PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=session_asks_all PASS_REGULAR_EXPRESSION "a session changes the story")
add_test(NAME expiries COMMAND transcripts --expiries 100)
add_test(NAME expiries_alarm COMMAND transcripts-mutants --expiries 60)
set_tests_properties(expiries_alarm PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=expiry_asks_once PASS_REGULAR_EXPRESSION "what had expired is there again")
set_tests_properties(transcripts PROPERTIES COST 30) # Or it would be the last, alone.
