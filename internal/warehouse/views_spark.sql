last_rests AS ( -- Spark has no window functions in recursive queries, but functions over lists
  SELECT customer_id, col.event_id, col.rest FROM (
    SELECT customer_id, explode(aggregate(refunds, orders, (rests, refund) -> transform(
      array(array_position(transform(rests, o -> o.time <= refund.time AND o.rest >= refund.amount), true)),
      place -> transform(rests, (o, i) -> struct(o.time, o.event_id, CAST(if(i + 1 = place, o.rest - refund.amount, o.rest) AS DECIMAL(18, 4)) AS rest))
    )[0]))
    FROM (
      SELECT customer_id, sort_array(collect_list(struct(time, event_id, CAST(amount - repaid AS DECIMAL(18, 4)) AS rest)), false) AS orders
      FROM reduced GROUP BY customer_id
    ) JOIN (
      SELECT customer_id, sort_array(collect_list(struct(number, time, amount))) AS refunds FROM unnamed GROUP BY customer_id
    ) USING (customer_id)
  )
),
