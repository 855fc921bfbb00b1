# Transcripts: each NAME.txt is a script for a simulated cluster, followed by its expected output.
file(GLOB TRANSCRIPTS CONFIGURE_DEPENDS */*.txt)
file(GLOB RUNNER_FILES CONFIGURE_DEPENDS runner/*.c)
list(FILTER RUNNER_FILES EXCLUDE REGEX "/mutants\\.c$")
add_executable(transcripts ${RUNNER_FILES})
target_link_libraries(transcripts PRIVATE rf_testlib)
add_test(NAME transcripts COMMAND transcripts ${TRANSCRIPTS})

# Negative test: the runner must report a wrong transcript.
add_test(NAME transcript_negative COMMAND transcripts ${CMAKE_CURRENT_SOURCE_DIR}/runner/negative/wrong.txt)
set_tests_properties(transcript_negative PROPERTIES
  ENVIRONMENT UPDATE=0 PASS_REGULAR_EXPRESSION "wrong.txt: line 2 of the output differs")

# The runner with the mutants of tests/mutants/list.h. `./dev sim --mutants` uses it too.
add_executable(transcripts-mutants ${RUNNER_FILES} runner/mutants.c)
set_target_properties(transcripts-mutants PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
target_link_libraries(transcripts-mutants PRIVATE rf_mutants)
python_test(transcript_mutants runner/mutants.py $<TARGET_FILE:transcripts-mutants> ${CMAKE_CURRENT_SOURCE_DIR})
busy(20 transcript_mutants)

# Random scripts check session guarantees and expiry. Each negative test enables a mutant that they must detect.
add_test(NAME sessions COMMAND transcripts --sessions 40)
add_test(NAME sessions_negative COMMAND transcripts-mutants --sessions 40)
set_tests_properties(sessions_negative PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=session_guarantee_off PASS_REGULAR_EXPRESSION "a session has read less than before")
add_test(NAME sessions_free_negative COMMAND transcripts-mutants --sessions 1)
set_tests_properties(sessions_free_negative PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=session_queries_all PASS_REGULAR_EXPRESSION "a session changes the transcript")
add_test(NAME expiries COMMAND transcripts --expiries 40)
add_test(NAME expiries_negative COMMAND transcripts-mutants --expiries 60)
set_tests_properties(expiries_negative PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=expiry_not_rechecked PASS_REGULAR_EXPRESSION "an expired value reappeared")
# Random scripts check that the faults of one node cause no error at the others.
python_test(bystanders runner/bystanders.py $<TARGET_FILE:transcripts> --count 20)
python_test(bystanders_negative runner/bystanders.py $<TARGET_FILE:transcripts-mutants> --seed 183 --count 1)
set_tests_properties(bystanders_negative PROPERTIES
  ENVIRONMENT RINGFORT_MUTANT=commit_progress_not_reported PASS_REGULAR_EXPRESSION "FAILED seed")
set_tests_properties(transcripts PROPERTIES COST 30) # Start this long test early.
