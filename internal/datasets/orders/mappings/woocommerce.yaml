# WooCommerce: the extension Customer / Order / Coupon Export, format "Default - One Row per Item".
source: https://docs.woocommerce.com/document/ordercustomer-csv-export-developer-documentation/
recognize: [order_number, [date, order_date], status, order_total, [billing_email, customer_email], item_quantity, item_total]
others: ["*refund*"]
columns:
  order: order_number
  customer: [billing_email, customer_email]
  time: [date, order_date]
  currency: order_currency
  total: order_total
  shipping: shipping_total
  tax: [tax_total, shipping_tax_total]
  order_discount: discount_total
  refunded: refunded_total
  product: [item_sku, item_name]
  quantity: item_quantity
  amount: item_total
  product_name: item_name
rows:
  - cancelled: {status: [cancelled, failed, trash]}
  - unpaid: {status: [pending, on-hold, checkout-draft]}
  - sale: {status: [completed, processing, refunded]}
attributes:
  email: [billing_email, customer_email]
