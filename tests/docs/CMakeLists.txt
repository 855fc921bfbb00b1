# Tests of the documents. Each script explains what it checks.
python_test(docs_references references.py ${CMAKE_BINARY_DIR})
python_test(docs_references_negative references.py ${CMAKE_BINARY_DIR} --negative)
python_test(docs_coverage coverage.py)
python_test(docs_coverage_negative coverage.py --negative)
add_test(NAME docs_map COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/map.sh)
add_test(NAME docs_site COMMAND ${PYTHON} -B -m mkdocs build --strict --config-file ${CMAKE_SOURCE_DIR}/mkdocs.yml
         --site-dir ${CMAKE_CURRENT_BINARY_DIR}/site)
set_tests_properties(docs_site PROPERTIES TIMEOUT 420)

if(TARGET ringfort)
  add_test(NAME docs_generated COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/generate.sh $<TARGET_FILE:ringfort> --check)
  python_test(docs_recipes recipes.py $<TARGET_FILE:ringfort>)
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
      python_test(${name} examples.py $<TARGET_FILE:ringfort> ${page})
      set_tests_properties(${name} PROPERTIES TIMEOUT 420)
      waits(30 ${name})
    endif()
  endforeach()
  long(100 docs_examples_chaos_tutorial)
  python_test(docs_examples_negative examples.py $<TARGET_FILE:ringfort>
              ${CMAKE_SOURCE_DIR}/docs/getting-started.md --negative)
endif()
