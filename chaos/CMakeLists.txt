# The programs and libraries of the chaos tool. It looks for all of them in the directory of check_history.
folder_library(rf_chaos_checkers FILES checkers/history.c checkers/lin.c LINK rf_base)
add_executable(check_history checkers/check_history.c)
target_link_libraries(check_history PRIVATE rf_chaos_checkers)
add_executable(list_pages checkers/list_pages.c)
target_link_libraries(list_pages PRIVATE rf_quorum_record rf_storage_rocks)
add_dependencies(check_history list_pages)

# These libraries are preloaded into nodes with and without sanitizers, so they are built without any.
add_library(skew MODULE preload/skew.c)
set_target_properties(skew PROPERTIES PREFIX "")
add_library(crash_shim MODULE preload/shim.c preload/shim_calls.c)
target_link_libraries(crash_shim PRIVATE Threads::Threads ${CMAKE_DL_LIBS})
foreach(library skew crash_shim)
  target_compile_options(${library} PRIVATE -fno-sanitize=all)
  target_link_options(${library} PRIVATE -fno-sanitize=all)
endforeach()
