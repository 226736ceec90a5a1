-- The newest manifest of each shard lists its valid files.
CREATE OR REPLACE TEMPORARY TABLE manifests AS
FROM read_json(getvariable('warehouse') || '/manifests/*/*.json', format = 'newline_delimited', maximum_object_size = 67108864, columns = {
  format: 'INTEGER', log: 'STRING', shards: 'INTEGER', timezone: 'STRING', currency: 'STRING', shard: 'INTEGER', epoch: 'BIGINT', number: 'BIGINT',
  trimmed_before: 'STRING', positions: 'STRUCT(shard INTEGER, next_offset BIGINT, complete_until TIMESTAMPTZ, partial BOOLEAN)[]',
  files: 'STRUCT(path STRING, rows BIGINT, bytes BIGINT)[]'})
QUALIFY row_number() OVER (PARTITION BY log, shard ORDER BY epoch DESC, number DESC) = 1;

SET VARIABLE warehouse_timezone = (
  SELECT CASE
    WHEN max(format) > 1 THEN error('the manifests have a newer format: run footfall warehouse views again')
    WHEN count(DISTINCT log) > 1 THEN error('the location mixes two warehouses: copy each into a location of its own')
    WHEN count(*) <> max(CASE shard WHEN -1 THEN 1 ELSE shards END) THEN error('a shard has no manifest: wait until a node has written it, or copy the whole warehouse')
    ELSE max(timezone) END
  FROM manifests);
SET TimeZone = getvariable('warehouse_timezone');

SET VARIABLE warehouse_files = (
  SELECT map(list(name), list(paths)) FROM (
    SELECT split_part(file.path, '/', 1) AS name, list(getvariable('warehouse') || '/' || file.path ORDER BY file.path) AS paths
    FROM (SELECT unnest(files) AS file FROM manifests) GROUP BY name));
