# Stands in for the entry point of the image postgres. Usage: postgres.sh [-h ADDRESS] [the pod's args]
# It takes PGDATA, POSTGRES_HOST_AUTH_METHOD, and POSTGRES_USER, _PASSWORD, _DB and _INITDB_ARGS, these four also with
# _FILE. Volumes may be at /var/lib/postgresql, /var/lib/postgresql/data and /docker-entrypoint-initdb.d.
set -eu

if [ "${1:-}" = -h ]; then
    export LISTEN_ADDRESS="$2"
    shift 2
fi
case ${1:-} in
    postgres) shift ;;
    "" | -*) ;;
    *) exec "$@" ;;
esac

# Prints the directory for the data, and then the init scripts. The default nodes list their volumes in a variable.
find_files() {
    "${KUBE_PYTHON:-python3}" -I - <<'END'
import json, os
from pathlib import Path

data = Path(os.environ.get("PGDATA") or "/var/lib/postgresql/data")
init = Path("/docker-entrypoint-initdb.d")
if "KUBE_PROGRAM_MOUNTS" in os.environ:
    mounts = {Path(path): Path(real) for path, real in json.loads(os.environ["KUBE_PROGRAM_MOUNTS"]).items()}
else:
    kept = [data] if "PGDATA" in os.environ else filter(os.path.ismount, (data, data.parent))
    mounts = {path: path for path in (init, *kept)}
# Without a volume, the path may be that of this machine's own database.
found = Path.home() / "postgres"
scripts = {}
for path, real in sorted(mounts.items()):
    if data.is_relative_to(real):
        found = data
    elif data.is_relative_to(path):
        found = real / data.relative_to(path)
    if path == init:
        scripts.update((each.name, each) for each in real.glob("[!.]*"))
    elif path.parent == init:
        scripts[path.name] = real
print(found, *(scripts[name] for name in sorted(scripts)), sep="\n")
END
}

# Runs a command, and sends it the signal $1 when the container gets SIGTERM.
supervise() {
    signal=$1
    shift
    "$@" &
    trap 'kill -s "$signal" $!; wait $!; exit $?' TERM INT
    wait $!
    exit
}

run_sql() {
    psql --no-psqlrc --set ON_ERROR_STOP=1 --username "$POSTGRES_USER" --dbname "$POSTGRES_DB" "$@"
}

# The subshell keeps the temporary server's variables from the real one.
create_database() (
    method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
    [ "$method" = trust ] || : "${POSTGRES_PASSWORD:?set it, or POSTGRES_HOST_AUTH_METHOD=trust}"
    # The image trusts localhost. On the default nodes, that would include all Services and all users of this machine.
    loopback_method=trust
    [ -z "${KUBE_PROGRAM_CONTROL:-}" ] || loopback_method=$method
    export PGDATA="$1" PGHOST="$(mktemp -d)"
    trap 'rm -r "$PGHOST"' EXIT
    printf '%s\n' "${POSTGRES_PASSWORD:-unused}" >"$PGHOST/password"
    eval 'initdb --username "$POSTGRES_USER" --pwfile "$PGHOST/password" --encoding UTF8' \
        '--auth-local trust --auth-host "$loopback_method"' "${POSTGRES_INITDB_ARGS:-}"
    echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
    pg_ctl start --options "-h '' -k '$PGHOST'"
    [ "$POSTGRES_DB" = postgres ] || createdb --username "$POSTGRES_USER" -- "$POSTGRES_DB"
    printf '%s\n' "$FOUND_FILES" | tail -n +2 | while read -r script; do
        case $script in
            *.sql) run_sql --file "$script" ;;
            *.sql.gz) gzip --test <"$script"; gzip --decompress <"$script" | run_sql ;;
            *.sh) bash -e "$script" ;;
            *) echo "$script is skipped, because it does not end in .sql, .sql.gz or .sh" ;;
        esac </dev/null
    done
    pg_ctl stop
)

for name in POSTGRES_USER POSTGRES_PASSWORD POSTGRES_DB POSTGRES_INITDB_ARGS; do
    if file=$(printenv "${name}_FILE"); then
        value=$(cat "$file")
        export "$name=$value"
        unset "${name}_FILE"
    fi
done
: "${POSTGRES_USER:=postgres}" "${POSTGRES_DB:=$POSTGRES_USER}"
FOUND_FILES=${FOUND_FILES:-$(find_files)}
PGDATA=$(printf '%s\n' "$FOUND_FILES" | head -n 1)
export POSTGRES_USER POSTGRES_DB FOUND_FILES PGDATA

# This lets psql -h localhost in the pod work without a password there too. Only a HOME that the cluster made is used.
if [ -n "${KUBE_PROGRAM_CONTROL:-}" ] && [ "${HOME%.home}" != "$HOME" ] && [ ! -e "$HOME/.pgpass" ]; then
    password=$(printf %s "${POSTGRES_PASSWORD:-}" | sed 's/[\\:]/\\&/g')
    (umask 077; printf '%s:*:*:*:%s\n' localhost "$password" 127.0.0.1 "$password" >"$HOME/.pgpass") 2>/dev/null || true
fi

# Postgres refuses to run as root. If only root can reach the volume, it just gets another ID.
if [ "$(id -u)" = 0 ]; then
    as_user="setpriv --reuid 65534 --regid 65534 --clear-groups"
    $as_user sh -c 'test -r "$0" && test -w "$HOME" && mkdir -p "$PGDATA" && test -w "$PGDATA" &&
        { test ! -e "$PGDATA/pgdata" || test -O "$PGDATA/pgdata"; }' "$0" 2>/dev/null ||
        as_user="unshare --map-user 65534"
    # kubectl exec joins the namespaces of the first process, so that one must not change them.
    supervise TERM $as_user sh "$0" "$@"
fi
# Debian keeps the server's programs out of PATH.
if ! command -v postgres >/dev/null; then
    for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
fi
command -v postgres >/dev/null || { echo "postgres is not found on this machine: install it" >&2; exit 127; }
# A subdirectory belongs to this user, and can be renamed once it is complete. Neither holds for a mount point.
[ -e "$PGDATA/PG_VERSION" ] || PGDATA=$PGDATA/pgdata
if [ ! -d "$PGDATA" ]; then
    rm -rf "$PGDATA.new"
    create_database "$PGDATA.new"
    mv "$PGDATA.new" "$PGDATA"
fi
chmod 0700 "$PGDATA"  # an fsGroup adds permissions that Postgres refuses
[ -z "${LISTEN_ADDRESS:-}" ] || set -- -h "$LISTEN_ADDRESS" "$@"
sockets=/tmp
[ -w "$sockets" ] || sockets=
# SIGINT is the image's STOPSIGNAL. After SIGTERM, Postgres would wait for all of its clients.
supervise INT postgres -c unix_socket_directories="$sockets" -c unix_socket_permissions=0700 "$@"
