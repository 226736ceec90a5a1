# Square: Reports > Item sales > Export > Detail CSV. A row is a line item. A refund has its own Transaction ID, and does not name its sale.
source: https://squareup.com/help/us/en/article/5072-summaries-and-reports-from-the-online-dashboard
recognize: [Date, Time, Item, Qty, [Price Point Name, Modifiers Applied], Net Sales, Transaction ID]
columns:
  order: Transaction ID
  customer: Customer ID
  time: [Date, Time]
  timezone: Time Zone
  store: Location
  channel: Channel
  product: [SKU, Item]
  department: Category
  quantity: Qty
  amount: Net Sales
  discount: Discounts
  line_tax: Tax
  product_name: Item
  category: Category
rows:
  - sale: {Event Type: Payment}
  - refund: {Event Type: Refund}
