// Package value predicts how often a customer will come back, and how much they will spend.
//
// [Fit] estimates the parameters from the totals of many customers. [Model.Forecast] predicts the
// orders and the revenue of one customer. The models are the standard ones for shops whose
// customers leave without notice:
//
//   - BG/NBD for orders (Fader, Hardie, Lee: "Counting Your Customers" the Easy Way, 2005). Each customer buys at a rate of their own, and may
//     stop permanently after any order.
//   - Gamma-Gamma for money (Fader, Hardie: The Gamma-Gamma Model of Monetary Value, 2013). The orders of a customer vary around a mean of
//     their own.
//
// [FitReturns] fits another model to the gaps between shopping days. It gives the chance that a
// customer comes back within the shop's horizon.
//
// The orders of one day count as one. The package is pure, as package behavior is.
package value
