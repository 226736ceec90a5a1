# Google Analytics 4: the tables events_… of its export to BigQuery, as JSON or Parquet. A row is an event, and value is what the shop has
# reported: without shipping and taxes, as Google asks for it.
source: https://support.google.com/analytics/answer/7029846
recognize: [event_timestamp, event_name, ecommerce.transaction_id, user_pseudo_id]
has: [event_date, event_timestamp, event_name]
lines: items
others: "*"
columns:
  order: ecommerce.transaction_id
  customer: user_id
  guest: user_pseudo_id
  time: event_timestamp
  currency: event_params.currency.string_value
  channel: platform
  total:
    - event_params.value.double_value
    - event_params.value.int_value
    - event_params.value.float_value
    - event_params.value.string_value
    - ecommerce.purchase_revenue
    - ecommerce.refund_value
  shipping: ecommerce.shipping_value
  tax: ecommerce.tax_value
  product: [items.item_id, items.item_name]
  department: items.item_category
  quantity: items.quantity
  price: items.price
  product_name: items.item_name
  category: items.item_category
  brand: items.item_brand
net_total: true
# A page that is loaded again reports its order again, also days later.
numbers: unique
rows:
  - sale: {event_name: purchase}
  - refund: {event_name: refund}
  - skip: {event_name: "*"}
