/*
title: Audience over time
description: >-
  Does an audience grow or shrink? The report has its members at the end of each day, and how many entered and left. It begins with the
  audience's first member: Footfall does not apply a rule to the past.
position: 47
parameters:
  - {name: audience, type: text, description: the name of the audience, default: about_to_leave, value: "'about_to_leave'"}
  - {name: to, type: date, description: the last day, default: today, value: $today, max: $today}
  - {name: from, type: date, description: the first day, default: a year earlier, value: $to - 364, min: $to - 3652, max: $to}
columns:
  - {name: day, title: Day, type: date, main: true}
  - {name: members, title: Members, type: count, main: true}
  - {name: entered, title: Entered, type: count, main: true}
  - {name: left, title: Left, type: count, main: true}
chart: {kind: line, labels: day, values: [members, entered, left]}
*/

-- Only changes of a record's membership count: a resynchronisation repeats entries.
CREATE TABLE node_changes AS
WITH steps AS (
  SELECT CAST(as_of AS DATE) AS day, change, lag(change, 1, 'left') OVER (PARTITION BY customer_id ORDER BY time, sequence) AS previous
  FROM transitions WHERE audience = $audience AND change IN ('entered', 'left')
)
SELECT day, count(*) FILTER (change = 'entered') AS entries, count(*) FILTER (change = 'left') AS exits
FROM steps WHERE change <> previous GROUP BY day;

CREATE TABLE report_rows AS
WITH days AS (
  SELECT CAST(unnest(generate_series(min(day), $to, INTERVAL 1 DAY)) AS DATE) AS day FROM node_changes
),
sums AS (
  SELECT day, coalesce(sum(entries), 0) AS entered, coalesce(sum(exits), 0) AS exited FROM days LEFT JOIN node_changes USING (day) GROUP BY day
)
SELECT day, CAST(sum(entered - exited) OVER (ORDER BY day) AS BIGINT) AS members, CAST(entered AS BIGINT) AS entered, CAST(exited AS BIGINT) AS "left"
FROM sums QUALIFY day >= $from ORDER BY day;

CREATE TABLE report_notes AS
SELECT CASE
  WHEN min(day) IS NULL THEN 'Nobody has entered an audience named ' || $audience || ' yet.'
  WHEN min(day) >= $from THEN 'The history begins on ' || min(day) || ', when the first customers entered.'
END AS note
FROM node_changes;
