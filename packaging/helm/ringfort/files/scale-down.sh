# Runs before an upgrade or a rollback. It fails if the new release would drop members, unless it may make them leave first.
#
#   NAME, SERVICE, FIRST_POD   the name of the StatefulSet, and the host names of its Service and of the pod that never leaves
#   RUNNING, WANTED            the members of the running release and of the new one, separated by commas
#   LEAVE                      the command that makes members leave; empty unless scaleDown.to asks for it
#   UNLOCK                     before a rollback, the command that deletes its record, which Helm leaves pending after a refusal

# Print the names on standard input that the list in the argument lacks.
except() {
    while read -r name; do
        case ,$1, in *",$name,"*) ;; *) [ -z "$name" ] || echo "$name" ;; esac
    done
}

# The cluster also knows the members that `kubectl scale` has added. If it does not answer, the list of the running release
# takes its place, so that this check cannot block the repair of a broken cluster.
members=$(ringfort status --json -h "$SERVICE" | tr '{' '\n' | grep -v '"state":"removed"' |
    sed -n 's/^"name":"\('"$NAME"'-[0-9+]*\)","id":.*/\1/p')
[ -n "$members" ] || members=$(echo "$RUNNING" | tr , '\n')
dropped=$(echo "$members" | except "$WANTED" | paste -sd,)
added=$(echo "$dropped" | tr , '\n' | except "$RUNNING" | paste -sd,)

if [ -z "$dropped" ]; then
    echo "All members stay."
    exit 0
fi
# A scaleDown.to that remains from an earlier upgrade must not remove the pods that were added without Helm since.
if [ -n "$LEAVE" ] && [ -z "$added" ]; then
    exec $LEAVE -h "$FIRST_POD" --except="$WANTED" "$dropped"
fi
pods=$(echo "$members" | sed "s/^$NAME-//; s/+.*//" | sort -n | tail -n 1)
instances=$(echo "$members" | sed 's/^[^+]*$/0/; s/.*+//' | sort -n | tail -n 1)
echo "Refused: the new release has no place for the members $dropped. None of them has left."
[ -z "$UNLOCK" ] || echo "A rollback never removes members. Helm accepts no upgrade until you run \`$UNLOCK\`."
echo "To keep them, upgrade with \`replicas=$((pods + 1))\` and \`instances=$((instances + 1))\`, and without scaleDown.to."
echo "To remove them, ${added:+do that first, and then }upgrade with \`scaleDown.to=$(echo "$WANTED" | tr , '\n' | wc -l)\`."
exit 2
