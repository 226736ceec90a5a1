package trackers

import "github.com/valyala/fastjson"

// fact is something that a call says about an order or a product.
type fact int

// The facts. Amounts of an order are for all products, the price is for one piece.
const (
	orderID fact = iota
	subtotal
	revenue
	total
	tax
	shipping
	discount
	coupon
	currency
	repaid
	reason
	productID
	category
	price
	listPrice
	quantity
	factCount
)

// spellings has the names of the facts, the preferred one first: the names of Segment's specification, which RudderStack shares, of the helpers
// in Segment's Go SDK, and of Snowplow's ecommerce events and older transactions.
var spellings = [factCount][]string{
	orderID:   {"order_id", "orderId", "transaction_id", "tr_id"},
	subtotal:  {"subtotal"},
	revenue:   {"revenue", "tr_tt"},
	total:     {"total", "value"},
	tax:       {"tax", "tr_tx"},
	shipping:  {"shipping", "tr_sh"},
	discount:  {"discount", "discount_amount"},
	coupon:    {"coupon", "discount_code"},
	currency:  {"currency", "tr_cu"},
	repaid:    {"refund_amount"},
	reason:    {"refund_reason", "reason"},
	productID: {"product_id", "productId", "id", "sku", "sky", "ti_sk", "name", "ti_nm"},
	category:  {"category", "ti_ca"},
	price:     {"price", "ti_pr"},
	listPrice: {"list_price"},
	quantity:  {"quantity", "ti_qu"},
}

// meaning is what a name stands for, and its place among the names of the same fact.
type meaning struct {
	fact fact
	rank int
}

var meanings = func() map[string]meaning {
	all := map[string]meaning{}
	for f, names := range spellings {
		for rank, name := range names {
			all[name] = meaning{fact(f), rank}
		}
	}
	return all
}()

// facts are the values of an object by their meaning, as text. "" stands for values that are absent, null or NaN.
type facts [factCount]string

func (r *reader) facts(object *fastjson.Value) (f facts) {
	var ranks [factCount]int
	object.GetObject().Visit(func(name []byte, v *fastjson.Value) {
		m, ok := meanings[string(name)]
		if !ok || f[m.fact] != "" && m.rank > ranks[m.fact] {
			return
		}
		if s := r.text(v); s != "" {
			f[m.fact], ranks[m.fact] = s, m.rank
		}
	})
	return f
}
