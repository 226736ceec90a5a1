# UCI Online Retail and Online Retail II: a British shop for gifts. Cancelled invoices begin with C and have negative quantities.
source: https://archive.ics.uci.edu/dataset/352/online+retail
recognize: [[InvoiceNo, Invoice], StockCode, Quantity, InvoiceDate, [UnitPrice, Price], [CustomerID, Customer ID]]
columns:
  order: [InvoiceNo, Invoice]
  customer: [CustomerID, Customer ID]
  time: InvoiceDate
  product: StockCode
  quantity: Quantity
  price: [UnitPrice, Price]
  product_name: Description
# Postage, discounts and manual corrections (POST, DOTCOM, C2, D, M) are part of what a customer paid. The following are not.
rows:
  - skip: {StockCode: [AMAZONFEE, BANK CHARGES, CRUK, B, S, ADJUST*, TEST*]}
timezone: Europe/London
currency: GBP
