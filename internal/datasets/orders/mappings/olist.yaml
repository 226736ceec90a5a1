# Olist, a Brazilian marketplace: the tables of orders, order items and customers, and optionally of products. A row of items is one piece.
# customer_id is new for each order.
source: https://www.kaggle.com/datasets/olistbr/brazilian-ecommerce
recognize: [order_id, order_item_id, order_status, order_purchase_timestamp, customer_unique_id, price, freight_value]
others: ["*freight*", "*deliver*", "*shipping*"] # derived from its own
columns:
  order: order_id
  customer: customer_unique_id
  time: order_purchase_timestamp
  line: order_item_id # a table that includes payments or reviews repeats items
  product: product_id
  department: [product_category_name_english, product_category_name]
  price: price
  line_shipping: freight_value
  category: [product_category_name_english, product_category_name]
rows:
  - cancelled: {order_status: [canceled, unavailable]}
  - unpaid: {order_status: created}
  - sale: {order_status: [approved, invoiced, processing, shipped, delivered]}
timezone: America/Sao_Paulo
currency: BRL
