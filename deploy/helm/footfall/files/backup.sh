#!/bin/bash
# Dumps each database of FOOTFALL_STORE_URL into the folder BACKUPS/TIME, while nodes run, and keeps the newest KEEP
# backups. Before a backup counts, it is restored into an empty server below SCRATCH.
#
# With RESTORE=TIME it restores that backup into the databases of FOOTFALL_STORE_URL, which must be empty.
set -euo pipefail

# A comma separates databases if another URL follows it, and else the hosts of one database.
mapfile -t urls < <(sed -E 's#,[[:space:]]*(postgres(ql)?://)#\n\1#g' <<<"${FOOTFALL_STORE_URL//$'\n'/}")
# Like the nodes, use the host that accepts writes, and do not wait long for a dead one.
export PGTARGETSESSIONATTRS=read-write PGCONNECT_TIMEOUT=10
for i in "${!urls[@]}"; do
	# PostgreSQL's programs refuse the options that only nodes know.
	urls[i]=$(sed -E 's/([?&])(pool_[a-z_]+|(statement|lock|idle_in_transaction_session)_timeout|default_query_exec_mode)=[^&]*/\1/g
		s/&+/\&/g; s/\?&/?/; s/[?&]$//' <<<"${urls[i]}")
	# pg_dump and pg_restore change their session, which a pooler would pass on to other clients. A pooler refuses or drops
	# startup options.
	psql --dbname="${urls[i]}" --quiet --command=''
	direct=$(PGOPTIONS='-c footfall.direct=yes' psql --dbname="${urls[i]}" --tuples-only --no-align \
		--command="SELECT current_setting('footfall.direct', true)") || true
	if [ "$direct" != yes ] && [[ ${urls[i]} != *[?\&]options=* ]]; then
		echo "database $i is behind a pooler such as PgBouncer: set backup.secretKey to a key with the URLs of the servers themselves" >&2
		exit 1
	fi
done

restore() { pg_restore --exit-on-error --single-transaction --no-owner --no-privileges --dbname="$2" "$1"; }

if [ -n "${RESTORE:-}" ]; then
	for i in "${!urls[@]}"; do restore "$BACKUPS/$RESTORE/$i.dump" "${urls[i]}"; done
	echo "restored $RESTORE"
	exit
fi

name=$(date -u +%Y-%m-%dT%H%M%SZ)
rm -rf "$BACKUPS"/*.part
mkdir -p "$BACKUPS/$name.part"
for i in "${!urls[@]}"; do
	pg_dump --format=custom --file="$BACKUPS/$name.part/$i.dump" --dbname="${urls[i]}"
done

rm -rf "${SCRATCH:?}/data"
initdb --pgdata="$SCRATCH/data" --username=check --auth=trust --encoding=UTF8 --locale=C --no-sync >/dev/null
pg_ctl start --pgdata="$SCRATCH/data" --log="$SCRATCH/log" --silent --wait \
	--options="-c listen_addresses='' -c unix_socket_directories='$SCRATCH' -c fsync=off" || { cat "$SCRATCH/log"; exit 1; }
trap 'pg_ctl stop --pgdata="$SCRATCH/data" --mode=immediate --silent' EXIT
export PGHOST=$SCRATCH PGUSER=check
for i in "${!urls[@]}"; do
	createdb "check$i"
	restore "$BACKUPS/$name.part/$i.dump" "dbname=check$i"
	customers=$(psql --dbname="check$i" --tuples-only --no-align --command='SELECT count(*) FROM footfall_customers')
	echo "database $i: $customers customers"
done

mv "$BACKUPS/$name.part" "$BACKUPS/$name"
echo "backup $name is complete"
find "$BACKUPS" -mindepth 1 -maxdepth 1 -name '*Z' | sort | head -n "-$KEEP" | xargs --no-run-if-empty rm -r
