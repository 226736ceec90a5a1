package imports

import (
	"errors"
	"time"

	"footfall/internal/datasets/orders"
)

// Kind says what the files of an import contain.
type Kind string

// The kinds of imports.
const (
	Orders    Kind = "orders"
	Products  Kind = "products"
	Customers Kind = "customers"
)

// Options configure [Open]. Only Files is required.
type Options struct {
	// Files are the paths of the files. The list of imports keeps their base names.
	Files []string
	// Kind is detected from the mapping or the columns if it is empty.
	Kind Kind
	// Mapping says how to read the files. Without it, Open proposes one.
	Mapping *orders.Mapping
	// AsOf is the time of the export. The default is the newest time in the files.
	AsOf time.Time
	// WithdrawMissing voids the orders that [Comparison].Missing counts.
	WithdrawMissing bool
	// Shift returns the number of days by which all events move, given the newest time of the files.
	// It lets a demo show old orders as if they were new. Preview and Result keep the files' dates.
	Shift func(newest time.Time, loc *time.Location) (days int, err error)
	// Dir is the directory for temporary files; empty means os.TempDir.
	Dir string
	// MaxUnpacked limits the bytes that compressed files may unpack to; 0 means no limit.
	MaxUnpacked int64
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Progress is called now and then, never concurrently.
	Progress func(Progress)
}

// Step is a phase of an import or undo.
type Step string

// The steps, in their order.
const (
	StepRead    Step = "read"    // counts rows
	StepCompare Step = "compare" // counts shards
	StepImport  Step = "import"  // counts events or products
	StepCheck   Step = "check"   // counts shards
	StepUndo    Step = "undo"    // counts shards
)

// Progress says how far a step has come.
type Progress struct {
	Step Step  `json:"step"`
	Done int64 `json:"done"`
	// Total is -1 if it is unknown.
	Total int64 `json:"total"`
	// Share estimates the finished part, from 0 to 1, if Total is unknown.
	Share float64 `json:"share,omitempty"`
	// Detail is a short text, such as the unit of Done.
	Detail string `json:"detail,omitempty"`
}

// ErrDoubts is the error of [Import.Run] while [Preview].Doubts is not empty.
var ErrDoubts = errors.New("the import has open questions")

// Preview describes an import before it runs. All amounts are decimals in Currency.
type Preview struct {
	// ID identifies the import. It changes with the mapping.
	ID    string   `json:"id"`
	Kind  Kind     `json:"kind"`
	Files []string `json:"files"`
	// Mapping is the name of a ready mapping.
	Mapping string `json:"mapping,omitempty"`
	// Problem says why the files cannot be imported with this mapping, such as a missing column.
	Problem string `json:"problem,omitempty"`
	// Columns has the meaning of each column.
	Columns []orders.Use `json:"columns"`
	// Evidence says why the columns have their meanings, and Decisions how the rows are read.
	Evidence  []string `json:"evidence"`
	Decisions []string `json:"decisions"`
	// Warnings do not stop the import, but Doubts do: see [Import.Answer].
	Warnings []string `json:"warnings"`
	Doubts   []Doubt  `json:"doubts"`

	Rows int64 `json:"rows"`
	// Events counts all events of the files, and the next fields some kinds of them.
	Events    int64 `json:"events"`
	Orders    int64 `json:"orders"`
	Refunds   int64 `json:"refunds"`
	Cancelled int64 `json:"cancelled"`
	Views     int64 `json:"views,omitempty"`
	Carts     int64 `json:"carts,omitempty"`
	Profiles  int64 `json:"profiles,omitempty"`
	Consents  int64 `json:"consents,omitempty"`
	// Customers have an event that counts, and OnlyCancelled counts others, all of whose orders
	// were cancelled. Both are 0 if there are more than four million.
	Customers     int64 `json:"customers"`
	OnlyCancelled int64 `json:"customers_only_cancelled"`
	// Products counts the products for the catalogue.
	Products int `json:"products"`

	First string `json:"first_day"`
	Last  string `json:"last_day"`
	// AsOf is the time at which the files are taken to have been true.
	AsOf time.Time `json:"as_of,omitzero"`
	// Replaces has the IDs of earlier imports of the same files, usually with another mapping. The
	// import undoes them.
	Replaces []string `json:"replaces,omitempty"`
	// ShiftDays is by how many days the orders are moved.
	ShiftDays int    `json:"shift_days,omitempty"`
	Timezone  string `json:"timezone"`
	Currency  string `json:"currency"`
	// FileTimezone and FileCurrency are set if the files or the mapping show them.
	FileTimezone string `json:"file_timezone,omitempty"`
	FileCurrency string `json:"file_currency,omitempty"`
	// Months has the money of the files, and Total its sum.
	Months []Month `json:"months"`
	Total  Month   `json:"total"`
	// Skipped counts the rows that are not imported.
	Skipped  []orders.Skip `json:"skipped"`
	Examples []Example     `json:"examples"`
	// ProductExamples are some products of a table of products.
	ProductExamples []Product `json:"product_examples,omitempty"`
	// Comparison and Catalogue compare the files with the cluster. They are nil if the files have no
	// orders or no products, or if the token lacks the role read.
	Comparison *Comparison `json:"comparison,omitempty"`
	Catalogue  *Catalogue  `json:"catalogue,omitempty"`
}

// Doubt is a question that must be answered before the import can run.
type Doubt struct {
	Question string    `json:"question"`
	Evidence string    `json:"evidence"`
	Readings []Reading `json:"readings"`
}

// Reading is a possible answer to a doubt.
type Reading struct {
	Text string `json:"text"`
	// Orders and Revenue are the totals of the files in this reading. Revenue is empty if the files
	// cannot be read in this way.
	Orders  int64  `json:"orders"`
	Revenue string `json:"revenue"`
}

// Month is the money of a month in the files.
type Month struct {
	// Month is in ISO 8601, such as 2026-03, or "total".
	Month string `json:"month"`
	// Orders, Revenue and Refunded describe the events.
	Orders   int64  `json:"orders"`
	Revenue  string `json:"revenue"`
	Refunded string `json:"refunded"`
	// Skipped is the money of the rows that are not imported.
	Skipped string `json:"skipped"`
}

// Example is a converted order.
type Example struct {
	Order     string `json:"order"`
	Customer  string `json:"customer_id"`
	Time      string `json:"time"`
	Lines     int    `json:"lines"`
	Amount    string `json:"amount"`
	Refunded  string `json:"refunded"`
	Cancelled bool   `json:"cancelled"`
}

// Product is an entry of the catalogue.
type Product struct {
	ID         string `json:"product_id"`
	Name       string `json:"name"`
	Department string `json:"department"`
	Category   string `json:"category"`
	Brand      string `json:"brand"`
	Excluded   bool   `json:"exclude_from_recommendations"`
}

// Catalogue counts the products of the files by what the catalogue has under their IDs.
type Catalogue struct {
	New       int `json:"new"`
	Changed   int `json:"changed"`
	Unchanged int `json:"unchanged"`
	// Others are the products that only the catalogue has.
	Others int `json:"others"`
}

// Comparison counts the orders of the files by what the cluster had before the import.
type Comparison struct {
	New int64 `json:"new"`
	// Erased orders were refused, because their customer was erased. Only the cluster can tell, so
	// a preview counts them as new.
	Erased int64 `json:"erased"`
	// Unchanged orders have the same customer, time, store, total and refunds.
	Unchanged int64 `json:"unchanged"`
	// Changed orders get the files' version.
	Changed OrderList `json:"changed"`
	// Moved orders go to another customer, with their refunds.
	Moved OrderList `json:"moved"`
	// Withdrawn orders and refunds no longer count: the files have them as cancelled, unpaid or
	// skipped, or an earlier import has read the same files in another way.
	Withdrawn OrderList `json:"withdrawn"`
	// Newer orders differ, but stay: the cluster's version is newer than the import's as-of.
	Newer OrderList `json:"newer"`
	// Missing orders are of the files' days and stores, and count in the cluster, but the files lack
	// them. They stay, unless [Options].WithdrawMissing is set.
	Missing OrderList `json:"missing"`
	// Override is the as-of with which the files would replace all versions in Newer.
	Override time.Time `json:"override_as_of,omitzero"`
	// OtherStores counts the cluster's orders of the files' days in stores that the files lack.
	OtherStores int64 `json:"other_stores"`
}

// OrderList counts some orders, and has the first few. [Import.WriteDifferences] writes all.
type OrderList struct {
	Count int64 `json:"count"`
	// Amount is their total in the cluster, or else in the files. Refunds are negative.
	Amount string       `json:"amount"`
	First  []Difference `json:"first"`
}

// Difference is an order that differs between the files and the cluster.
type Difference struct {
	Order    string `json:"order"`
	Customer string `json:"customer_id"`
	Time     string `json:"time"`
	// Cluster and File describe both versions in a few words, such as "25.00" or "cancelled".
	Cluster string `json:"cluster"`
	File    string `json:"file"`
}

// Result describes an import after it has run.
type Result struct {
	Preview
	// Sent counts the published events, and Outcomes counts them by outcome. Events that an earlier
	// run of the same import has written are not sent again.
	Sent     int64            `json:"sent"`
	Outcomes map[string]int64 `json:"outcomes"`
	// Refused counts the events that the cluster refused, by reason.
	Refused []Refusal `json:"refused,omitempty"`
	// Closing is read back from the cluster. It is nil if the files have no money, or if the token
	// lacks the role read.
	Closing *Closing `json:"closing,omitempty"`
	// CatalogueSize is the number of products in the catalogue, if the import has sent any.
	CatalogueSize uint64 `json:"catalogue_size,omitempty"`
	// Notes say in a sentence each what the user should know about some customers.
	Notes []string `json:"notes,omitempty"`
	// Failures say in a sentence each why the cluster does not equal the files: unreadable rows,
	// refused events, newer versions, unexplained money. If there is one, the command exits with 1.
	Failures []string `json:"failures"`
	Seconds  float64  `json:"seconds"`
}

// Refusal counts the events that were refused for one reason.
type Refusal struct {
	Reason string `json:"reason"`
	Events int64  `json:"events"`
}

// Closing accounts for all money of the files.
type Closing struct {
	Months []Balance `json:"months"`
	Total  Balance   `json:"total"`
	// Held lists the files' refunds that fit no order, and Unexplained the orders and refunds that
	// the cluster does not have as the files do, for no known reason.
	Held        OrderList `json:"held"`
	Unexplained OrderList `json:"unexplained"`
}

// Balance accounts for the money of a month: File = Counted + Skipped + Held + Difference. Refunds
// are negative in all five.
type Balance struct {
	// Month is in ISO 8601, or "total".
	Month string `json:"month"`
	File  string `json:"file"`
	// Counted is Sales less Refunds, as the cluster has them now: of the files' orders, and of the
	// orders of the same days and stores that the files lack.
	Counted string `json:"counted"`
	Orders  int64  `json:"orders"`
	Sales   string `json:"sales"`
	Refunds string `json:"refunds"`
	Skipped string `json:"skipped"`
	// Held are refunds that fit no order.
	Held       string `json:"held"`
	Difference string `json:"difference"`
	// SkippedBy and DifferenceBy divide Skipped and Difference by reason.
	SkippedBy    []Part `json:"skipped_by"`
	DifferenceBy []Part `json:"difference_by"`
}

// Part is the money that has one reason.
type Part struct {
	Reason string `json:"reason"`
	Amount string `json:"amount"`
}

// Undone is the result of [Undo].
type Undone struct {
	ID string `json:"id"`
	// Customers counts the customers from whom this call has withdrawn events.
	Customers int64 `json:"customers"`
	// Stays says in a sentence each what an undo does not take back.
	Stays []string `json:"stays"`
}

// Entry is an import in the cluster's list.
type Entry struct {
	ID    string   `json:"id"`
	Kind  Kind     `json:"kind"`
	Files []string `json:"files"`
	// State is running (or interrupted), done, undoing or undone.
	State   string    `json:"state"`
	Started time.Time `json:"started"`
	AsOf    time.Time `json:"as_of,omitzero"`
	// Orders, Customers and Products count the content of the files.
	Orders    int64  `json:"orders"`
	Customers int64  `json:"customers"`
	Products  int64  `json:"products"`
	Revenue   string `json:"revenue"`
	First     string `json:"first_day"`
	Last      string `json:"last_day"`
}
