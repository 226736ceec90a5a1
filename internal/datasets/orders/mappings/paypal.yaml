# PayPal: Activity download, in English. A row is any movement of the account, so most are no sales. The sign of Gross tells the seller's own
# purchases from sales, also in exports without Balance Impact.
source: https://developer.paypal.com/docs/reports/online-reports/activity-download/
recognize: [Date, Time, [TimeZone, Time Zone, Time zone], Type, Status, Currency, Gross, From Email Address, To Email Address, Transaction ID]
others: ["* Status"]
columns:
  order: Transaction ID
  customer: [From Email Address, Name]
  time: [Date, Time]
  timezone: [TimeZone, Time Zone, Time zone]
  currency: Currency
  total: Gross
  shipping: [Shipping and Handling Amount, Postage and Packaging Amount, Insurance Amount]
  tax: [Sales Tax, VAT, GST]
  refund_of: Reference Txn ID
  refund_customer: [To Email Address, Name]
rows:
  - skip: {Balance Impact: Memo}
  - skip: {Type: [Shopping Cart Item, Invoice *, Request *, Order, "*Authorization*", "*Authorisation*"]}
  - skip: {Type: ["*Hold*", "*Release*", "*Reserve*", "*Deposit*", "*Withdrawal*", "*Transfer*", "*Conversion*", "*Funding*", "*Fee*", "*Bonus*"]}
  - refund: {Type: [Payment Refund, Payment Reversal, Chargeback], Status: Completed, Gross: "-*"}
  - skip: {Gross: "-*"}
  - skip: {Type: [Payment Refund, "*Debit Card*"]} # money back for a purchase of the seller
  - cancelled: {Status: [Denied, Canceled, Cancelled, Failed, Expired, Voided]}
  - unpaid: {Status: [Pending, Processing, Unclaimed, Uncleared]}
  - sale:
      Type:
        - Express Checkout Payment
        - Website Payment
        - Mobile Payment
        - General Payment
        - Subscription Payment
        - PreApproved Payment Bill User Payment
        - Pre-approved Payment Bill User Payment
        - eBay Auction Payment
        - Direct Credit Card Payment
        - Virtual Terminal Payment
        - PayPal Here Payment
      Status: [Completed, Cleared, Refunded, Partially Refunded, Reversed]
attributes:
  email: From Email Address
