# Write the bytes of the file FROM to the file TO, as the initialiser list of a C array.
file(READ ${FROM} bytes HEX)
string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
string(REGEX REPLACE "(...................................................................................................)," "\\1,\n" bytes "${bytes}")
file(WRITE ${TO} "${bytes}\n")
