# Shopify: Orders > Export. An order has a row for each line item, and its totals in the first one.
source: https://help.shopify.com/en/manual/fulfillment/managing-orders/exporting-orders
recognize: [Name, [Email, Phone], Created at, Total, Lineitem quantity, Lineitem price]
others: [Lineitem fulfillment status]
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
  order_discount: Discount Amount # it includes Lineitem discount
  refunded: Refunded Amount
  product: [Lineitem sku, Lineitem name]
  department: Vendor # the export has nothing better
  quantity: Lineitem quantity
  price: Lineitem price
  discount: Lineitem discount
  product_name: Lineitem name
  brand: Vendor
rows:
  - cancelled: {Cancelled at: "*"}
  - cancelled: {Financial Status: voided}
  - sale: {Financial Status: [paid, authorized, partially_paid, partially_refunded, refunded]}
  - sale: {Financial Status: pending, Fulfillment Status: [fulfilled, partial]} # cash on delivery
  - unpaid: {Financial Status: [pending, expired]}
attributes:
  email: Email
  accepts_marketing: Accepts Marketing
consent:
  email: Accepts Marketing
trust: total # tips, duties and edits of an order are only in the total
