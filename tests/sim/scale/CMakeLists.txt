# Clusters that are too large or too long-lived for the main simulator: `./dev sim --scale` and `--churn`.
add_library(scale_place OBJECT ${CMAKE_SOURCE_DIR}/ring/place.c) # See place_cache.c.
target_compile_definitions(scale_place PRIVATE place_init=place_compute)
add_executable(ringfort-scale churn.c main.c place_cache.c sizing.c $<TARGET_OBJECTS:scale_place>)
target_link_libraries(ringfort-scale PRIVATE rf_mutants)
add_test(NAME sim_churn COMMAND ringfort-scale --churn 24)
add_test(NAME sim_churn_mutants COMMAND ringfort-scale --churn 100 --mutants)
add_test(NAME sim_scale COMMAND ringfort-scale --scale 20 --partitions 64)
set_tests_properties(sim_churn sim_churn_mutants sim_scale PROPERTIES TIMEOUT 600)
