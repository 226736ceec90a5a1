#!/usr/bin/env bash
# Guess:   PgBouncer tracks application_name for each client, so in transaction mode it is safe to set in a URL: other clients keep their own.
# Truth:   A client that has set no name runs under the name of whoever used the server connection before it.
# Matters: pg_stat_activity, the log of slow queries and audit triggers blame the wrong program, and a script that terminates the processes of one
#          application_name ends the queries of others. Give every client a name, or set it with SET LOCAL.
# Source:  measured with PgBouncer 1.18; the tracked parameters: https://www.pgbouncer.org/features.html.
set -euo pipefail
PATH=$PATH:/usr/sbin:$(printf '%s:' /usr/lib/postgresql/*/bin)
for program in pgbouncer initdb psql; do command -v "$program" >/dev/null || { echo "needs $program" >&2; exit 2; }; done
dir=$(mktemp -d)
as=()
if [ "$(id -u)" = 0 ]; then # both servers refuse to run as root
	chown postgres "$dir"
	as=(setpriv --reuid=postgres --regid=postgres --clear-groups)
fi
cd "$dir"
trap 'kill "${pooler-}" || true; "${as[@]}" pg_ctl stop -s -D data -m immediate || true; rm -rf "$dir"' EXIT
"${as[@]}" initdb -D data -U shop -A trust --no-sync >initdb.log
"${as[@]}" pg_ctl start -s -D data -l server.log -o "-c listen_addresses='' -k $dir"
echo '"shop" ""' >users.txt
cat >pgbouncer.ini <<INI
[databases]
postgres = host=$dir
[pgbouncer]
unix_socket_dir = $dir
auth_type = trust
auth_file = users.txt
pool_mode = transaction
INI
"${as[@]}" pgbouncer -q pgbouncer.ini &
pooler=$!
until [ -S .s.PGSQL.6432 ]; do sleep 0.1; done
# With an empty name, psql sends none.
name() { psql "host=$dir port=6432 user=shop dbname=postgres application_name='$1'" -Atc 'SHOW application_name'; }
first=$(name '')
name billing >billing.txt
second=$(name '')
echo "a client without a name is '$first' before billing has run, and '$second' after it"
[ "$first" = "" ] && [ "$second" = billing ] || { echo "CHANGED: the name is not passed on" >&2; exit 1; }
echo "as described"
