// A shop's server with Segment's SDK or RudderStack's, which have the same calls. Each line of standard input is one thing that a customer does.
import { createInterface } from 'node:readline'

// CONNECT

const product = ({ product, price, quantity }) => ({ product_id: product, price, quantity })

for await (const line of createInterface({ input: process.stdin })) {
  const step = JSON.parse(line)
  const who = { userId: step.user, anonymousId: step.guest }
  switch (step.do) {
    case 'login':
      analytics.identify({ ...who, traits: { city: step.city } })
      break
    case 'page':
      analytics.page({ ...who, name: 'Teas', properties: { url: step.url } })
      break
    case 'view':
      analytics.track({ ...who, event: 'Product Viewed', properties: product(step.items[0]) })
      break
    case 'add':
      analytics.track({ ...who, event: 'Product Added', properties: product(step.items[0]) })
      break
    case 'order':
      analytics.track({
        ...who,
        event: 'Order Completed',
        properties: {
          order_id: step.order,
          subtotal: step.paid,
          discount: step.discount,
          shipping: 4.9,
          total: step.paid + 4.9,
          currency: 'EUR',
          products: step.items.map(product),
        },
      })
      break
    case 'refund':
      analytics.track({ ...who, event: 'Order Refunded', properties: { order_id: step.order, total: step.repaid, currency: 'EUR' } })
  }
}

// END
