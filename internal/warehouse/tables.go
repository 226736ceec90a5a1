package warehouse

import "time"

// The rows of the tables. Engines read every column the same way: see the package comment for the
// types. A column that does not belong to a row's kind is NULL, or "" and 0 in columns that are
// never NULL.
//
// The columns shard, log_offset and log_index name the message of the log, and the event in it,
// that a row comes from.

// Event is a row of the table events: one event of the log and its outcome. Every event has a row,
// even a repeated or refused one, and so has every control record. An event that was dated too far
// ahead gets a second row once it counts.
type Event struct {
	// CustomerID is the ID under which the shard has folded the event; "" for control records that
	// concern no customer.
	CustomerID string    `parquet:"customer_id,dict"`
	Time       time.Time `parquet:"time,delta,timestamp(microsecond)"`
	// Kind is purchase, refund, page_view … (messages.KindName). Control records that bring no
	// event are epoch, tick, clock, rules and relay; "" if the event could not be read.
	Kind    string `parquet:"kind,dict"`
	EventID string `parquet:"event_id"`
	// Result is the outcome, such as applied, repeated or corrected. Reason says why an event was
	// refused.
	Result string  `parquet:"result,dict"`
	Reason *string `parquet:"reason,optional,dict"`
	// Revision is NULL where the publisher gave none, which means 1.
	Revision *int32  `parquet:"revision,optional,dict"`
	Producer *string `parquet:"producer,optional,dict"`
	Sequence *int64  `parquet:"sequence,optional"`
	// ImportID and AsOf belong to a restatement. A retract has the ImportID, too.
	ImportID *string    `parquet:"import_id,optional,dict"`
	AsOf     *time.Time `parquet:"as_of,optional,dict,timestamp(microsecond)"`

	// OrderID is the order's number: of a purchase whose number is not its event_id, and of a
	// refund or redemption that names its order.
	OrderID  *string `parquet:"order_id,optional"`
	Currency *string `parquet:"currency,optional,dict"`
	StoreID  *string `parquet:"store_id,optional,dict"`
	Channel  *string `parquet:"channel,optional,dict"`
	// Amount is the total of a purchase or a refund. Discount is the total discount of a purchase,
	// and Lines counts its line items.
	Amount   *int64 `parquet:"amount,optional,decimal(4:18)"`
	Discount *int64 `parquet:"discount,optional,dict,decimal(4:18)"`
	Shipping *int64 `parquet:"shipping,optional,dict,decimal(4:18)"`
	Tax      *int64 `parquet:"tax,optional,dict,decimal(4:18)"`
	Lines    *int32 `parquet:"lines,optional,dict"`

	URL        *string `parquet:"url,optional"`
	ProductID  *string `parquet:"product_id,optional,dict"`
	Department *string `parquet:"department,optional,dict"`
	// Quantity of a cart change.
	Quantity     *int64     `parquet:"quantity,optional,decimal(3:18)"`
	CampaignID   *string    `parquet:"campaign_id,optional,dict"`
	CampaignType *string    `parquet:"campaign_type,optional,dict"`
	CouponID     *string    `parquet:"coupon_id,optional,dict"`
	Until        *time.Time `parquet:"until,optional,timestamp(microsecond)"`
	// KnownAs is the customer as whom an identify event identifies this one, FromID the other ID of
	// a relayed event or merged history.
	KnownAs *string `parquet:"known_as,optional"`
	FromID  *string `parquet:"from_id,optional"`
	// VoidKind is the kind of the event that a void withdraws.
	VoidKind *string `parquet:"void_kind,optional,dict"`
	Purpose  *string `parquet:"purpose,optional,dict"`
	Granted  *bool   `parquet:"granted,optional"`
	// Name and Value belong to a custom event, whose properties are in Attributes.
	Name       *string           `parquet:"name,optional,dict"`
	Value      *float64          `parquet:"value,optional"`
	Attributes map[string]string `parquet:"attributes,optional"`

	Shard     int32 `parquet:"shard,dict"`
	LogOffset int64 `parquet:"log_offset,delta"`
	LogIndex  int32 `parquet:"log_index,dict"`
	// Written is when the message was appended to the log.
	Written time.Time `parquet:"written,timestamp(microsecond)"`
	// FromNode: a node has written the message. MessageID identifies a message that a node has
	// moved from the queue of unsharded events.
	FromNode  bool    `parquet:"from_node"`
	MessageID *string `parquet:"message_id,optional"`
	// Raw has the bytes of control records, and of events that the other columns and
	// order_lines do not hold completely, such as unreadable ones and corrections. RawType is the
	// messages.RecordType of these bytes.
	Raw     []byte `parquet:"raw,optional"`
	RawType *int32 `parquet:"raw_type,optional"`
}

// The next six tables have the decisions of the fold. Whenever an event changes an order, a refund
// or a visible ID, a withdrawal ends its previous row, and a new row may follow. Their customer_id is
// the ID of the person's record, and their position the one of that event.

// Order is a row of the table orders: the state of an order after an event.
type Order struct {
	CustomerID string    `parquet:"customer_id,dict"`
	Time       time.Time `parquet:"time,delta,timestamp(microsecond)"`
	// Day is the day in the cluster's time zone. Computing it would take most of a query's time.
	Day     int32  `parquet:"day,dict,date"`
	EventID string `parquet:"event_id"`
	// OrderID is the order's number if that is not its EventID.
	OrderID  *string `parquet:"order_id,optional"`
	StoreID  *string `parquet:"store_id,optional,dict"`
	Channel  *string `parquet:"channel,optional,dict"`
	Currency string  `parquet:"currency,dict"`
	Lines    int32   `parquet:"lines,dict"`
	// Amount is the total with Shipping and Tax. NetSales is the sum of the lines less their refunds.
	Amount   int64 `parquet:"amount,decimal(4:18)"`
	Discount int64 `parquet:"discount,dict,decimal(4:18)"`
	Shipping int64 `parquet:"shipping,dict,decimal(4:18)"`
	Tax      int64 `parquet:"tax,dict,decimal(4:18)"`
	Repaid   int64 `parquet:"repaid,dict,decimal(4:18)"`
	NetSales int64 `parquet:"net_sales,decimal(4:18)"`
	// Units is the sum of the lines' Units.
	Units int64 `parquet:"units,dict,decimal(3:18)"`
	// Counts is false for a fully refunded order.
	Counts    bool  `parquet:"counts"`
	Shard     int32 `parquet:"shard,dict"`
	LogOffset int64 `parquet:"log_offset,delta"`
	LogIndex  int32 `parquet:"log_index,dict"`
	// Ordinal numbers the orders that one event has changed, from 0.
	Ordinal int32 `parquet:"ordinal,dict"`
}

// OrderLine is a row of the table order_lines: one product of a row of the table orders.
type OrderLine struct {
	CustomerID string    `parquet:"customer_id,dict"`
	Time       time.Time `parquet:"time,timestamp(microsecond)"`
	// Day is the order's day. With it, sums by product or department need no join.
	Day int32 `parquet:"day,dict,date"`
	// Line counts from 0 in the order.
	Line       int32  `parquet:"line,dict"`
	ProductID  string `parquet:"product_id,dict"`
	Department string `parquet:"department,dict"`
	Quantity   int64  `parquet:"quantity,dict,decimal(3:18)"`
	Amount     int64  `parquet:"amount,dict,decimal(4:18)"`
	Discount   int64  `parquet:"discount,dict,decimal(4:18)"`
	// Repaid is the line's share of the order's refunds.
	Repaid int64 `parquet:"repaid,dict,decimal(4:18)"`
	// Units is the quantity that was sold and not returned; 0 unless the line counts.
	Units int64 `parquet:"units,dict,decimal(3:18)"`
	// Counts is false if the line or its order was fully refunded.
	Counts bool `parquet:"counts"`
	// Shard, LogOffset, LogIndex and Ordinal equal the columns of the order's row.
	Shard     int32 `parquet:"shard,dict"`
	LogOffset int64 `parquet:"log_offset,dict"`
	LogIndex  int32 `parquet:"log_index"`
	Ordinal   int32 `parquet:"ordinal,dict"`
}

// Refund is a row of the table refunds: the state of a refund after an event.
type Refund struct {
	CustomerID string    `parquet:"customer_id,dict"`
	Time       time.Time `parquet:"time,timestamp(microsecond)"`
	EventID    string    `parquet:"event_id"`
	// OrderID is the order that the refund names.
	OrderID *string `parquet:"order_id,optional"`
	// Held is the part of Amount that reduces no order.
	Amount    int64        `parquet:"amount,decimal(4:18)"`
	Held      int64        `parquet:"held,dict,decimal(4:18)"`
	Lines     []RefundLine `parquet:"lines,list"`
	Shard     int32        `parquet:"shard"`
	LogOffset int64        `parquet:"log_offset,delta"`
	LogIndex  int32        `parquet:"log_index"`
}

// RefundLine is a product that a refund names.
type RefundLine struct {
	ProductID string `parquet:"product_id"`
	Quantity  int64  `parquet:"quantity,decimal(3:18)"`
	Amount    int64  `parquet:"amount,decimal(4:18)"`
}

// VisibleID is a row of the table visible_ids: the ID under which users see a person with several,
// or a shared ID.
type VisibleID struct {
	CustomerID string `parquet:"customer_id"`
	VisibleID  string `parquet:"visible_id"`
	// Shared is set if the ID stands for many people, such as a till's walk-in customer.
	Shared bool `parquet:"shared"`
	// Time is when the row began to hold.
	Time      time.Time `parquet:"time,timestamp(microsecond)"`
	Shard     int32     `parquet:"shard"`
	LogOffset int64     `parquet:"log_offset,delta"`
	LogIndex  int32     `parquet:"log_index"`
}

// Assignment is a row of the table assignments: a campaign has put a customer into a group. A merge
// repeats the row under the ID of the person's record.
type Assignment struct {
	CustomerID string `parquet:"customer_id,dict"`
	CampaignID string `parquet:"campaign_id,dict"`
	// Group is treated or held_out.
	Group     string    `parquet:"campaign_group,dict"`
	Time      time.Time `parquet:"time,timestamp(microsecond)"`
	Shard     int32     `parquet:"shard,dict"`
	LogOffset int64     `parquet:"log_offset,delta"`
	LogIndex  int32     `parquet:"log_index,dict"`
}

// Withdrawal is a row of the table withdrawals. It ends the rows of an order, a refund, a visible ID
// or of all assignments that have an earlier position.
type Withdrawal struct {
	CustomerID string `parquet:"customer_id,dict"`
	// Kind is purchase, refund, identify or campaign_assigned. EventID is empty for the last two.
	Kind    string `parquet:"kind,dict"`
	EventID string `parquet:"event_id"`
	// Time is when those rows ceased to hold.
	Time      time.Time `parquet:"time,timestamp(microsecond)"`
	Shard     int32     `parquet:"shard"`
	LogOffset int64     `parquet:"log_offset,delta"`
	LogIndex  int32     `parquet:"log_index"`
}

// Customer is a row of the table customers: a customer, but no guest, soon after the end of a day.
// A day has the customers with events since the last one, and all if it is the first day of a month
// or of the node's run, or if about a million have had events.
type Customer struct {
	CustomerID string `parquet:"customer_id,dict"`
	// Day counts from 1970-01-01.
	Day int32 `parquet:"day,date"`
	// The fields of behavior.Lifetime.
	Purchases        int64             `parquet:"purchases"`
	ShoppingDays     int64             `parquet:"shopping_days"`
	FirstShoppingDay *int32            `parquet:"first_shopping_day,optional,date"`
	LastShoppingDay  *int32            `parquet:"last_shopping_day,optional,date"`
	Spend            int64             `parquet:"spend,decimal(4:18)"`
	Refunded         int64             `parquet:"refunded,decimal(4:18)"`
	Discount         int64             `parquet:"discount,decimal(4:18)"`
	Spend28          int64             `parquet:"spend_28,decimal(4:18)"`
	Spend84          int64             `parquet:"spend_84,decimal(4:18)"`
	LastEvent        time.Time         `parquet:"last_event,timestamp(microsecond)"`
	Audiences        []string          `parquet:"audiences,list"`
	Attributes       map[string]string `parquet:"attributes"`
	Shard            int32             `parquet:"shard"`
	// LogOffset is the offset up to which the row contains all messages of the log. It may contain
	// some later ones.
	LogOffset int64 `parquet:"log_offset,delta"`
}

// Score is a row of the table scores: the score of a customer at the end of a day. Each customer
// has one a week, on the same day of the week, so the rows of a week cover all customers.
type Score struct {
	CustomerID string    `parquet:"customer_id,dict"`
	Day        int32     `parquet:"day,date"`
	Model      string    `parquet:"model,dict"`
	Version    string    `parquet:"version,dict"`
	Score      float32   `parquet:"score"`
	Computed   time.Time `parquet:"computed,timestamp(microsecond)"`
	Shard      int32     `parquet:"shard"`
	LogOffset  int64     `parquet:"log_offset,delta"`
}

// Outcome is a row of the table outcomes: whether the event that a score predicts has happened.
type Outcome struct {
	CustomerID string `parquet:"customer_id,dict"`
	// Day is the day of the score; the predicted period ends as many days later as Label says.
	Day      int32   `parquet:"day,date"`
	Model    string  `parquet:"model,dict"`
	Version  string  `parquet:"version,dict"`
	Label    string  `parquet:"label,dict"`
	Score    float32 `parquet:"score"`
	Happened bool    `parquet:"happened"`
	// Paid is the actual amount of the order that Score predicts.
	Paid  *int64 `parquet:"paid,optional,decimal(4:18)"`
	Shard int32  `parquet:"shard"`
}

// Quality is a row of the table quality: the scores of a model version on one day in one part of
// their range, and their outcomes. Its sums can be added, over shards and days. The outcomes come
// in rows of their own, once they are known.
type Quality struct {
	// Day is the day of the scores.
	Day     int32  `parquet:"day,date"`
	Model   string `parquet:"model,dict"`
	Version string `parquet:"version,dict"`
	Label   string `parquet:"label,dict"`
	// Bin is the part of the range: scores whose logit, times 4 and rounded down, is Bin. For an
	// amount it is ln(1 + amount) instead of the logit.
	Bin int32 `parquet:"bin"`
	// Scored counts the scores that will have an outcome, Customers those with a known outcome. The
	// columns below are sums over these customers.
	Scored    int64   `parquet:"scored"`
	Customers int64   `parquet:"customers"`
	Happened  int64   `parquet:"happened"`
	Scores    float64 `parquet:"scores"`
	// Loss is the log-loss, for predicted amounts the absolute error.
	Loss  float64 `parquet:"loss"`
	Shard int32   `parquet:"shard"`
}

// Distribution is a row of the table distributions: how often something that customers did on a day
// had a value. Its counts can be added; there may be several rows of a day and a value.
type Distribution struct {
	Day int32 `parquet:"day,date"`
	// Feature is one of the features below, and Value one of its values or ranges; "" if the value
	// is missing.
	Feature string `parquet:"feature,dict"`
	Value   string `parquet:"value,dict"`
	Count   int64  `parquet:"count"`
}

// Transition is a row of the table transitions: a customer has entered or left an audience. The
// columns are the fields of footfallv1.Transition, but customer_id is the ID of the record.
type Transition struct {
	ID         string             `parquet:"id"`
	Audience   string             `parquet:"audience,dict"`
	CustomerID string             `parquet:"customer_id,dict"`
	Change     string             `parquet:"change,dict"`
	Cause      string             `parquet:"cause,dict"`
	Time       time.Time          `parquet:"time,timestamp(microsecond)"`
	AsOf       time.Time          `parquet:"as_of,timestamp(microsecond)"`
	Numbers    map[string]float64 `parquet:"numbers"`
	Texts      map[string]string  `parquet:"texts"`
	Shard      int32              `parquet:"shard"`
	LogOffset  int64              `parquet:"log_offset,delta"`
	Sequence   int64              `parquet:"sequence,delta"`
	// VisibleID is the ID that receivers got. WithoutConsent has the purposes of the destinations that
	// did not get the transition.
	VisibleID      string   `parquet:"visible_id"`
	WithoutConsent []string `parquet:"without_consent,list"`
}

// Product is a row of the table products: an entry of the catalogue.
type Product struct {
	ProductID                  string  `parquet:"product_id"`
	Name                       *string `parquet:"name,optional"`
	Department                 *string `parquet:"department,optional,dict"`
	Category                   *string `parquet:"category,optional,dict"`
	Brand                      *string `parquet:"brand,optional,dict"`
	ExcludeFromRecommendations bool    `parquet:"exclude_from_recommendations"`
}

// Tombstone is a row of the table tombstones: the hashed ID of an erased customer. It is committed
// with the erase event, and stays when that is deleted. It lets owners of copies of the warehouse
// delete the customer there too, and a rebuild refuse the customer's events.
type Tombstone struct {
	// Customer is the hash of the ID that the log's tombstones have, too: the first 8 bytes of
	// HMAC-SHA-256 with Key, as a little-endian number in hexadecimal.
	Customer string `parquet:"customer"`
	// Time is when the writer read the erase event.
	Time time.Time `parquet:"time,timestamp(microsecond)"`
	// Until is the time up to which the customer's events are refused.
	Until time.Time `parquet:"until,timestamp(microsecond)"`
	// EraseID is the hash of the erase event's ID, in hexadecimal.
	EraseID string `parquet:"erase_id"`
	// Key is the erase key of the shard KeyShard of KeyShards, in hexadecimal. After a rebuild, that
	// is a shard of an earlier log.
	Key       string `parquet:"key"`
	KeyShard  int32  `parquet:"key_shard"`
	KeyShards int32  `parquet:"key_shards"`
	Shard     int32  `parquet:"shard"`
	LogOffset int64  `parquet:"log_offset"`
}
