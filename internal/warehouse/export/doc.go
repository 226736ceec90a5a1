// Package export computes training data from a history of events: one [Row] of features for each
// customer at the end of each day or week, with what the customer did next.
//
// [Features] exports a [History] such as a data set or a warehouse. It uses [behavior.Apply], the
// code that serves customers, so that models are trained on the features that they see in
// production. [Summaries] returns the lifetime totals for models of customer lifetime value.
//
// The features of a day are computed at its last millisecond. One millisecond later it is the next
// day, and all windows of calendar days would have moved.
package export
