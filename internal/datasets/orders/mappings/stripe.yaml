# Stripe: Transactions > Payments > Export. A row is an attempt to pay. The converted amounts are in the currency of the account. The column Tax of
# older exports is the tax on Stripe's fee.
source: https://support.stripe.com/questions/exporting-payment-data
recognize: [[id, ID], [Created date (UTC), Created (UTC)], Status, Converted Amount, Converted Amount Refunded, Converted Currency]
others: ["* Status", Refunded date*]
columns:
  order: [id, ID]
  customer: [Customer Email, Customer ID] # a guest has no Customer ID
  time: [Created date (UTC), Created (UTC)]
  currency: [Converted Currency, Currency]
  total: [Converted Amount, Amount]
  refunded: [Converted Amount Refunded, Amount Refunded]
rows:
  - skip: {Mode: Test}
  - cancelled: {Status: [Failed, Blocked, Canceled]}
  - unpaid: {Status: [Uncaptured, Pending, Processing, Incomplete, requires_*]}
  - unpaid: {Captured: "false"}
  - sale: {Status: [Paid, Succeeded, Refunded, Partially Refunded]}
attributes:
  email: Customer Email
timezone: UTC
