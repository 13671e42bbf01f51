#!/bin/sh
# Stands in for pgrep, pkill, pidof and killall in a pod. See process_tools.py.
if [ ! -r "$KUBE_PROCESS_TOOLS/command" ]; then
    echo "${0##*/} can't tell the pod's processes from yours without \$KUBE_PROCESS_TOOLS: use --runtime process" >&2
    exit 3
fi
. "$KUBE_PROCESS_TOOLS/command"
