# Stands in for the entry point of the image redis. Usage: redis.sh ADDRESS PORT [the pod's args]
set -eu

address=$1 port=$2
shift 2
case ${1:-} in
    redis-server) shift ;;
    "" | -* | *.conf) ;;
    *) exec "$@" ;;
esac

# Without a volume, /data is this machine's own on the default nodes, and may belong to root on real nodes.
case $(pwd -P),${KUBE_PROGRAM_MOUNTS:-} in
    /data,*'"/data"'* | /data,) ;;
    /data,*) cd "$HOME" ;;
esac
[ -w . ] || cd "$(mktemp -d)"

# The default nodes move the port. This wrapper leads redis-cli in probes and kubectl exec to the pod's own server.
if [ -n "${KUBE_PROCESS_TOOLS:-}" ]; then
    wrapper=$KUBE_PROCESS_TOOLS/bin/redis-cli
    rm -f "$wrapper"
    cat >"$wrapper.new" <<END
#!/bin/sh
case " \$* " in
    *" -h localhost "* | *" -h 127.0.0.1 "*) ;;
    *" -h "*) exec "$(command -v redis-cli)" "\$@" ;;
esac
exec "$(command -v redis-cli)" -p $port "\$@"
END
    chmod +x "$wrapper.new"
    mv "$wrapper.new" "$wrapper"
fi

# A configuration file must be the first argument. Later options override earlier ones.
config=/dev/null
case ${1:-} in
    "" | -*) ;;
    *) config=$1; shift ;;
esac
exec redis-server "$config" --bind "$address" --port "$port" --protected-mode no "$@"
