// Package campaigns assigns the customers of an audience to the groups of a campaign, and has the
// treated ones sent.
//
//	members, or entries ─► consent ─► frequency cap ─► split ─► campaign_assigned (log)
//	                                                                  │ treated
//	     campaign_received (log) ◄─ destination ◄─ transition (store) ◄┘
//
// The definitions are documents in the store ([Service]). A customer's group is part of the folded
// record, so it follows merges and erasures, and survives crashes and rebuilds. The owner of a shard
// runs all campaigns for its customers in one goroutine (runner.go). The rules are in decide.go.
package campaigns
