# map.awk FILE... - print each module's name and the first sentence of its first comment.
#
# NAME.h and NAME.c form one module. The header must come first.

FNR == 1 {
    name = FILENAME
    sub(/\.[ch]$/, "", name)
    if (name != module) { printed = 0 }
    module = name
    reading = 0
    summary = ""
    over = printed
}
over { next }
!reading && /^[a-z{]/ { over = 1; next } # Comments after the first code do not describe the module.
/^\/\*/ { reading = 1 }
reading {
    line = $0
    last = line ~ /\*\/|^ \*$|\.( |$)/
    sub(/^\/\* /, "", line)
    sub(/^ \* ?/, "", line)
    sub(/ *\*\/.*/, "", line)
    sub("^" name "\\.[ch] - ", "", line)
    summary = summary (summary == "" ? "" : " ") line
    if (last) {
        sub(/\. .*|[.: ]+$/, "", summary)
        printf "%-32s %s\n", module, summary
        over = printed = 1
    }
}
