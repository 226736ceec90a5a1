# Etsy: Settings > Options > Download Data > Orders. A row is an order. Order Total includes the tax that Etsy collects, which no column shows.
source: https://help.etsy.com/hc/en-us/articles/360000343328
recognize: [Sale Date, Order ID, Buyer User ID, Order Value, Order Total]
others: [Adjusted *]
columns:
  order: Order ID
  customer: [Buyer User ID, Buyer, Full Name]
  time: Sale Date
  currency: Currency
  store: InPerson Location
  channel: Order Type
  total: Order Total
  shipping: [Shipping, Delivery, Postage]
  tax: [Sales Tax, Sales tax]
  order_discount: Discount Amount
  quantity: Number of Items
  amount: Order Value
rows:
  - cancelled: {Status: [Canceled, Cancelled]}
  - sale: {Status: ["", Completed, Paid], Adjusted Order Total: ["", "0", "0.0", "0.00", "0,00", "--"]} # an adjusted order is a doubt
dates: month first
excess_is_tax: true
