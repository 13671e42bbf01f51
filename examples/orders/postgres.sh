# Stands in for the entry point of the image postgres. Arguments go to the server.
set -eu
# Postgres refuses to run as root. Outside of a container, only root can reach the volume, so it just gets another ID.
if [ "$(id -u)" = 0 ]; then
    as_user="setpriv --reuid 65534 --regid 65534 --clear-groups"
    $as_user test -w "$HOME" || as_user="unshare --map-user 65534"
    exec $as_user sh "$0" "$@"
fi
for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
if [ ! -d "$PGDATA" ]; then
    rm -rf "$PGDATA.new"
    echo "$POSTGRES_PASSWORD" >"$HOME/password"
    initdb --username "${POSTGRES_USER:-postgres}" --pwfile "$HOME/password" --auth scram-sha-256 --encoding UTF8 "$PGDATA.new"
    echo "host all all all scram-sha-256" >>"$PGDATA.new/pg_hba.conf"
    [ "${POSTGRES_DB:-postgres}" = postgres ] ||
        echo "CREATE DATABASE \"$POSTGRES_DB\"" | postgres --single -D "$PGDATA.new" postgres
    mv "$PGDATA.new" "$PGDATA"
fi
exec postgres -c unix_socket_directories= "$@"
