package trackers

import "github.com/valyala/fastjson"

// property is a piece of information about an order or a product.
type property int

// The properties. The amounts of an order cover all its products; price is per unit.
const (
	orderID property = iota
	subtotal
	revenue
	total
	tax
	shipping
	discount
	coupon
	currency
	storeID
	channel
	refundAmount
	reason
	productID
	category
	price
	listPrice
	quantity
	propertyCount
)

// propertyNames lists the names of each property, the preferred one first. They come from Segment's
// specification (shared by RudderStack), the helpers of Segment's Go SDK, and Snowplow's ecommerce
// events and legacy transactions.
var propertyNames = [propertyCount][]string{
	orderID:      {"order_id", "orderId", "transaction_id", "tr_id"},
	subtotal:     {"subtotal"},
	revenue:      {"revenue", "tr_tt"},
	total:        {"total", "value"},
	tax:          {"tax", "tr_tx"},
	shipping:     {"shipping", "tr_sh"},
	discount:     {"discount", "discount_amount"},
	coupon:       {"coupon", "discount_code"},
	currency:     {"currency", "tr_cu"},
	storeID:      {"store_id", "storeId", "store", "affiliation", "tr_af"},
	channel:      {"channel", "sales_channel"},
	refundAmount: {"refund_amount"},
	reason:       {"refund_reason", "reason"},
	productID:    {"product_id", "productId", "id", "sku", "sky", "ti_sk", "name", "ti_nm"},
	category:     {"category", "ti_ca"},
	price:        {"price", "ti_pr"},
	listPrice:    {"list_price"},
	quantity:     {"quantity", "ti_qu"},
}

// propertyName is the property that a name stands for, and the name's rank among the names of that
// property.
type propertyName struct {
	property property
	rank     int
}

var propertiesByName = func() map[string]propertyName {
	all := map[string]propertyName{}
	for f, names := range propertyNames {
		for rank, name := range names {
			all[name] = propertyName{property(f), rank}
		}
	}
	return all
}()

// propertyValues holds an object's values by property, as text. "" means absent, null or NaN.
type propertyValues [propertyCount]string

func (r *reader) readProperties(object *fastjson.Value) (f propertyValues) {
	var ranks [propertyCount]int
	object.GetObject().Visit(func(name []byte, v *fastjson.Value) {
		m, ok := propertiesByName[string(name)]
		if !ok || f[m.property] != "" && m.rank > ranks[m.property] {
			return
		}
		if s := r.text(v); s != "" {
			f[m.property], ranks[m.property] = s, m.rank
		}
	})
	return f
}
