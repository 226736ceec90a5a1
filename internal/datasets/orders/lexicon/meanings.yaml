# The names that a column of each meaning has, best first, in the concepts of words.yaml. A name needs all
# concepts of one entry in names, and may have those in with. Any other concept rules the meaning out:
# "total tax" is no total. A word that words.yaml lacks makes the match partial.
order:
  names: [order+number, order+id, order+reference, order+name, order, receipt+number, receipt+id, receipt+reference, receipt, sale+number, sale+id,
    transaction+number, transaction+id, transaction+reference, transaction, order+number+store, order+id+store, order+id+channel, cart+id, cart+number, cart]
  with: [order, receipt, sale, number, id, name, reference, unique]
# These may also be the number of a line or of a row.
row:
  names: [number, reference, id, name, payment+id]
  with: [number, id]
customer id:
  names: [customer+unique, customer+id, customer+number, customer+reference, user+unique, user+id, user+number, loyalty+id, loyalty+number, loyalty,
    order+customer+id, order+customer+number, order+user+id]
  with: [customer, user, id, number, reference, billing, loyalty, unique]
customer:
  names: [customer, user, customer+name, user+name, billing+name, billing, order+customer+name]
  with: [customer, user, billing, id]
recipient:
  names: [name, shipping+name]
  with: [customer, billing, shipping]
email:
  names: [customer+email, email, billing+email, user+email]
  with: [customer, user, order, billing, id]
phone:
  names: [customer+phone, phone, billing+phone]
  with: [customer, user, billing, number]
order time:
  names: [order+date, order+time, order+created, order, sale+date, sale+time, sale, transaction+date, transaction+time, receipt+date, receipt+time]
  with: [order, date, time, created, id, sale, utc]
time:
  names: [created, date, time]
  with: [date, time, id, receipt, transaction, line, utc]
payment time:
  names: [paid, payment]
  with: [date, time, order, utc]
timezone: {names: [timezone], with: [order]}
year: {names: [year], with: [order, sale, receipt, transaction, id]}
month: {names: [month], with: [order, sale, receipt, transaction, id]}
currency:
  names: [order+currency, currency]
  with: [id, transaction, payment, receipt, foreign, name, price, customer, paid]
converted currency: {names: [converted+currency, store+currency, converted], with: [id, currency, later]}
store: {names: [store+id, store+number, store, store+name], with: [sale, order, store]}
channel: {names: [sale+channel, channel], with: [order, name, type, id]}
product:
  names: [sku, product+id, product+number, product+reference, product, reference]
  with: [product, line, id, number, order, sku, staff]
product name: {names: [product+name, line+name, product, name], with: [product, line, order, id]}
department: {names: [department], with: [product, line, name]}
category: {names: [category, category+id, category+sub], with: [product, line, name]}
brand: {names: [brand], with: [product, line, name]}
consent: {names: [consent], with: [accepts, email, customer, user, flag, status]}
refund of: {names: [list+order, list+receipt, list+transaction, refund+order, refund+receipt], with: [id, number, reference]}

quantity:
  names: [quantity, order+quantity, total+quantity]
  with: [product, line, sale, unit, receipt, number]
# What an order has cost in the end.
paid:
  names: [grand+total, grand+amount, order+total, receipt+total, total+with tax, amount+with tax, total+paid, amount+paid, paid, total+payment, customer+paid, net+paid]
  with: &sum [order, receipt, transaction, sale, total, amount, price, gross, with tax, reduced, payment, revenue, currency, currency code, converted,
    foreign, cents, store]
total:
  names: [total, order+amount, receipt+amount, transaction+amount, payment+amount, payment, cart+total]
  with: *sum
amount:
  names: [line+total, line+amount, product+total, product+amount, revenue, amount, total, line+price, gross, with tax, net, without tax]
  with: [order, receipt, transaction, sale, line, product, total, amount, price, revenue, gross, net, with tax, without tax, reduced, unreduced, paid, grand,
    currency, currency code, converted, foreign, cents, store]
subtotal:
  names: [subtotal, cart+amount]
  with: [order, receipt, line, product, total, amount, price, gross, net, with tax, without tax, reduced, unreduced, currency, currency code, converted, foreign, cents]
price:
  names: [unit+price, unit price, unit+amount, price, list, unit]
  with: [product, line, sale, order, unit, price, list, gross, net, with tax, without tax, reduced, unreduced, paid, grand, currency, currency code, converted,
    foreign, cents]
discount:
  names: [discount]
  with: [order, receipt, cart, type, grand, line, product, unit, total, amount, rate, sale, shipping, customer, loyalty, gross, net, with tax, without tax, currency code, converted, foreign, cents]
shipping:
  names: [shipping]
  with: [order, cart, grand, rate, line, product, total, amount, price, cost, fee, paid, customer, extra, revenue, gross, net, with tax, without tax, currency code, converted, foreign, cents]
tax:
  names: [tax]
  with: [included, cart, grand, order, receipt, line, product, total, amount, rate, sale, shipping, paid, price, staff, currency code, converted, foreign, cents]
extra:
  names: [extra]
  with: [order, line, total, amount, price, cost, fee, with tax, without tax, currency code, converted, cents]
fee:
  names: [fee, payment+cost, transaction+cost, channel+cost]
  with: [remark, cost, order, line, total, amount, payment, transaction, tender, channel, sale, staff, currency code, converted, cents]
tender: {names: [tender], with: [order, total, amount, paid, payment, currency code, converted, cents]}
refunded:
  names: [refunded, refund]
  with: [payment, order, line, product, total, amount, with tax, currency code, converted, foreign, cents]

status:
  names: [payment+status, payment+state, order+status, order+state, status, state]
  with: [order, receipt, transaction, sale, line, product, name, id, refund, paid]
shipping status: {names: [shipping+status, shipping+state], with: [order, line, product, name]}
type:
  names: [transaction+type, receipt+type, transaction+name, line+type, order+type, sale+type, type, transaction]
  with: [name, id]
