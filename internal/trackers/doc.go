// Package trackers reads what the trackers of web shops send: the SDKs of Segment, RudderStack and Snowplow. It turns each of their
// calls into events of Footfall. It has no I/O and no clock.
package trackers
