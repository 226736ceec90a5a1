// Package trackers decodes the requests of web shop trackers: the SDKs of Segment, RudderStack and
// Snowplow. It converts each call to Footfall events. It does no I/O and has no clock.
package trackers
