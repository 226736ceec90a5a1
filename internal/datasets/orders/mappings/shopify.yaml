# Shopify: Orders > Export. An order has a row for each line item, and its totals in the first one.
source: https://help.shopify.com/en/manual/fulfillment/managing-orders/exporting-orders
columns:
  order: Name
  customer: [Email, Phone]
  time: Created at
  currency: Currency
  store: Location
  channel: Source
  total: Total
  shipping: Shipping
  tax: Taxes
  order_discount: Discount Amount
  refunded: Refunded Amount
  product: [Lineitem sku, Lineitem name]
  department: Vendor
  quantity: Lineitem quantity
  price: Lineitem price
  discount: Lineitem discount
rows:
  - cancelled: {Cancelled at: "*"}
  - cancelled: {Financial Status: voided}
  - unpaid: {Financial Status: [pending, expired]}
