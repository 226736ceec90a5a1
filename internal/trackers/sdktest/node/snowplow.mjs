// A shop's server with Snowplow's SDK. Each line of standard input is one thing that a customer does.
import { createInterface } from 'node:readline'
import { buildPageView, buildSelfDescribingEvent, buildStructEvent } from '@snowplow/node-tracker'

// CONNECT

const entity = (name, data, version = '1-0-0') => ({ schema: `iglu:com.snowplowanalytics.snowplow.ecommerce/${name}/jsonschema/${version}`, data })
const product = ({ product, price, quantity }) => entity('product', { id: product, price, quantity, currency: 'EUR' })
const action = type => buildSelfDescribingEvent({ event: entity('snowplow_ecommerce_action', { type }, '1-0-2') })

for await (const line of createInterface({ input: process.stdin })) {
  const step = JSON.parse(line)
  tracker.setUserId(step.user)
  tracker.setDomainUserId(step.guest)
  const products = step.items?.map(product)
  switch (step.do) {
    case 'login':
      tracker.track(buildStructEvent({ category: 'account', action: 'login' }))
      break
    case 'page':
      tracker.track(buildPageView({ pageUrl: step.url }))
      break
    case 'view':
      tracker.track(action('product_view'), products)
      break
    case 'add':
      tracker.track(action('add_to_cart'), products)
      break
    case 'order':
      tracker.track(action('transaction'), [
        ...products,
        entity('transaction', { transaction_id: step.order, revenue: step.paid, discount_amount: step.discount, currency: 'EUR', payment_method: 'card' }),
      ])
      break
    case 'refund':
      tracker.track(action('refund'), [entity('refund', { transaction_id: step.order, refund_amount: step.repaid, currency: 'EUR' })])
  }
}

// END
