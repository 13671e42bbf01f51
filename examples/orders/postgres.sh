# Stands in for the entry point of the image postgres. Arguments go to the server.
set -eu
# Postgres refuses to run as root. In a user namespace, root can have another ID.
[ "$(id -u)" != 0 ] || exec unshare --map-user=nobody sh "$0" "$@"
for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
if [ ! -d "$PGDATA" ]; then
    rm -rf "$PGDATA.new"
    echo "$POSTGRES_PASSWORD" >"$HOME/password"
    initdb --username postgres --pwfile "$HOME/password" --auth scram-sha-256 --encoding UTF8 "$PGDATA.new"
    mv "$PGDATA.new" "$PGDATA"
fi
exec postgres -c unix_socket_directories= "$@"
