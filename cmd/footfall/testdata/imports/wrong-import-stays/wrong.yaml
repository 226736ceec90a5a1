columns:
  order: order_number
  customer: customer_id
  time: created_at
  total: total_tax
