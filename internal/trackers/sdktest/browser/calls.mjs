// A shop's web page with Segment's SDK or RudderStack's, which have the same calls. The test calls its functions, as clicks would.
// CONNECT

const product = ({ product, price, quantity }) => ({ product_id: product, price, quantity })

window.shop = {
  ready: () => new Promise(done => analytics.ready(() => done(true))),
  login: step => analytics.identify(step.user, { city: step.city }),
  // Without entries, RudderStack's SDK gives the next customer the ID of the last guest.
  logout: () => analytics.reset({ entries: { anonymousId: true } }),
  page: () => analytics.page('Teas'),
  view: step => analytics.track('Product Viewed', product(step.items[0])),
  add: step => analytics.track('Product Added', product(step.items[0])),
  order: step =>
    analytics.track('Order Completed', {
      order_id: step.order,
      subtotal: step.paid,
      discount: step.discount,
      shipping: 4.9,
      total: step.paid + 4.9,
      currency: 'EUR',
      products: step.items.map(product),
    }),
  refund: step => analytics.track('Order Refunded', { order_id: step.order, total: step.repaid, currency: 'EUR' }),
}
