package messages

import "footfall/messages/footfallv1"

// KindName returns the protobuf name of an event's kind, such as "purchase"; "" without a kind.
func KindName(ev *footfallv1.Event) string {
	switch ev.GetKind().(type) {
	case *footfallv1.Event_Purchase:
		return "purchase"
	case *footfallv1.Event_Refund:
		return "refund"
	case *footfallv1.Event_PageView:
		return "page_view"
	case *footfallv1.Event_CartAdd:
		return "cart_add"
	case *footfallv1.Event_CartRemove:
		return "cart_remove"
	case *footfallv1.Event_CampaignReceived:
		return "campaign_received"
	case *footfallv1.Event_CampaignAssigned:
		return "campaign_assigned"
	case *footfallv1.Event_CouponRedeemed:
		return "coupon_redeemed"
	case *footfallv1.Event_Profile:
		return "profile"
	case *footfallv1.Event_Identify:
		return "identify"
	case *footfallv1.Event_Erase:
		return "erase"
	case *footfallv1.Event_Void:
		return "void"
	case *footfallv1.Event_Consent:
		return "consent"
	case *footfallv1.Event_Custom:
		return "custom"
	case *footfallv1.Event_Retract:
		return "retract"
	default:
		return ""
	}
}

// CampaignEventPrefix begins the event_id of the events that nodes write for their own campaigns.
const CampaignEventPrefix = "footfall-campaign:"
