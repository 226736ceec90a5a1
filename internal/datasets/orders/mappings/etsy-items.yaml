# Etsy: Settings > Options > Download Data > Order Items. A row is a line item. The order's discount, shipping and tax are in its first row.
source: https://help.etsy.com/hc/en-us/articles/360000343328
recognize: [Sale Date, Order ID, Item Name, Item Total, Listing ID, [Order Shipping, Order Delivery, Order Postage]]
others: ["* Discount", Coupon *, VAT Paid by Buyer]
columns:
  order: Order ID
  customer: [Buyer, Ship Name, Delivery Name]
  time: Sale Date
  currency: Currency
  store: InPerson Location
  channel: Order Type
  shipping: [Order Shipping, Order Delivery, Order Postage]
  tax: Order Sales Tax
  order_discount: Discount Amount
  product: [SKU, Listing ID]
  quantity: Quantity
  price: Price
  product_name: Item Name
dates: month first
