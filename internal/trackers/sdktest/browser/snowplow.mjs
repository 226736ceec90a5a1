// A shop's web page with Snowplow's SDK. The test calls its functions, as clicks would.
import { clearUserData, setUserId, trackPageView, trackStructEvent } from '@snowplow/browser-tracker'
import { trackAddToCart, trackProductView, trackRefund, trackTransaction } from '@snowplow/browser-plugin-snowplow-ecommerce'

// CONNECT

const product = ({ product, price, quantity }) => ({ id: product, price, quantity, currency: 'EUR' })

window.shop = {
  ready: () => true,
  login: step => {
    setUserId(step.user)
    trackStructEvent({ category: 'account', action: 'login' })
  },
  logout: () => {
    setUserId(null)
    clearUserData()
  },
  page: () => trackPageView(),
  view: step => trackProductView(product(step.items[0])),
  add: step => trackAddToCart({ products: step.items.map(product), total_value: 20, currency: 'EUR' }),
  order: step =>
    trackTransaction({
      transaction_id: step.order,
      revenue: step.paid,
      discount_amount: step.discount,
      currency: 'EUR',
      payment_method: 'card',
      products: step.items.map(product),
    }),
  refund: step => trackRefund({ transaction_id: step.order, refund_amount: step.repaid, currency: 'EUR' }),
}
