# Tests of the documents. Each script explains what it checks.
set(python /usr/bin/python3 -B)
set(here ${CMAKE_CURRENT_SOURCE_DIR})

add_test(NAME docs_references COMMAND ${python} ${here}/references.py ${CMAKE_BINARY_DIR})
add_test(NAME docs_references_negative COMMAND ${python} ${here}/references.py ${CMAKE_BINARY_DIR} --negative)
add_test(NAME docs_coverage COMMAND ${python} ${here}/coverage.py)
add_test(NAME docs_coverage_negative COMMAND ${python} ${here}/coverage.py --negative)
add_test(NAME docs_map COMMAND ${here}/map.sh)
add_test(NAME docs_site COMMAND ${python} -m mkdocs build --strict --config-file ${CMAKE_SOURCE_DIR}/mkdocs.yml
         --site-dir ${CMAKE_CURRENT_BINARY_DIR}/site)
set_tests_properties(docs_site PROPERTIES TIMEOUT 420)

if(TARGET ringfort)
  add_test(NAME docs_generated COMMAND ${here}/generate.sh $<TARGET_FILE:ringfort> --check)
  add_test(NAME docs_recipes COMMAND ${python} ${here}/recipes.py $<TARGET_FILE:ringfort>)
  set_tests_properties(docs_recipes PROPERTIES TIMEOUT 420)
  waits(12 docs_recipes)

  # One test for each page that has a console block.
  file(GLOB_RECURSE pages CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/docs/*.md)
  foreach(page ${CMAKE_SOURCE_DIR}/README.md ${pages})
    file(STRINGS ${page} blocks REGEX "^```console$")
    if(blocks)
      get_filename_component(name ${page} NAME_WE)
      string(MAKE_C_IDENTIFIER docs_examples_${name} name)
      string(TOLOWER ${name} name)
      add_test(NAME ${name} COMMAND ${python} ${here}/examples.py $<TARGET_FILE:ringfort> ${page})
      set_tests_properties(${name} PROPERTIES TIMEOUT 420)
      waits(30 ${name})
    endif()
  endforeach()
  add_test(NAME docs_examples_negative COMMAND ${python} ${here}/examples.py $<TARGET_FILE:ringfort>
           ${CMAKE_SOURCE_DIR}/docs/getting-started.md --negative)
endif()
