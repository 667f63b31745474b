# cmake -DSOURCE_DIR=... -DOUTPUT=... -P BuildCommit.cmake
#
# Writes the definition of seshat::BuildCommit(). The file is touched only when the commit changes.
cmake_minimum_required(VERSION 3.25)

# `git archive` replaces this placeholder (.gitattributes).
set(commit "$Format:%h$")
if(NOT commit MATCHES "^[0-9a-f]+$")
  set(commit "")
endif()
if(commit STREQUAL "" AND EXISTS ${SOURCE_DIR}/.git)
  execute_process(COMMAND git describe --always --dirty --abbrev=7 --exclude=*
                  WORKING_DIRECTORY ${SOURCE_DIR}
                  OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(commit STREQUAL "")
  set(commit unknown)
endif()
file(CONFIGURE OUTPUT ${OUTPUT} @ONLY CONTENT
     "namespace seshat {\nconst char* BuildCommit() { return \"@commit@\"; }\n}\n")
