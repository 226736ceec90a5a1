package clitest

import (
	"context"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior/cycle"
	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

func timestamp(t time.Time) *timestamppb.Timestamp { return timestamppb.New(t) }

// Example returns a fake node with the data of the golden files.
func Example() *Fake {
	monday := time.Date(2017, 1, 2, 17, 0, 0, 0, time.UTC)
	state := &footfallv1.Customer{
		CustomerId: "900", Shard: 18, Owner: "n1", Segment: "regulars",
		AsOf: &footfallv1.AsOf{Time: timestamp(monday.Add(12 * time.Hour)), Offset: 41}, LastEventTime: timestamp(monday),
		Features: map[string]float64{
			"recency_days": .5, "visit_days_7": 2, "visit_days_28": 2, "visit_days_84": 2, "log_spend_28": 3.258096538021482,
			"log_spend_84": 3.258096538021482, "gap_ewma": 1, "overdue": .5, "departments_28": 3, "discount_share_84": .125,
		},
		Sequence: []*footfallv1.ShoppingDay{
			{AgeDays: 84, GapDays: 84},
			{AgeDays: 1, LogSpend: 2.3978952727983707, Departments: 1},
			{GapDays: 1, LogSpend: 2.772588722239781, Departments: 2, DiscountShare: .2},
		},
		Scores: []*footfallv1.Score{
			{Model: "churn_risk", Version: "3", Value: .07, HorizonDays: new(uint32(28)), Offset: 41, Time: timestamp(monday.Add(12 * time.Hour))},
			{Model: "customer_segmentation", Version: "1", Value: 2, Offset: 41, Time: timestamp(monday.Add(12 * time.Hour))},
			{Model: "next_order_value", Version: "1", Value: 34.5, HorizonDays: new(uint32(28)), Offset: 41, Time: timestamp(monday.Add(12 * time.Hour)), Kind: new("amount")},
			{Model: "purchase_prediction", Version: "3", Value: .8125, HorizonDays: new(uint32(7)), Offset: 41, Time: timestamp(monday.Add(12 * time.Hour))},
		},
		Lifetime: &footfallv1.Lifetime{
			Events: 4, Purchases: 2, ShoppingDays: 2, CampaignsReceived: 1, Spend: "25.00", Discount: "3.75", FirstDaySpend: "10.00",
			FirstShoppingDay: "2017-01-01", LastShoppingDay: "2017-01-02",
		},
		ReturnForecast: &footfallv1.ReturnForecast{ReturnProbability: .93, HorizonDays: 28, MoneyAtStake: "1.20", Source: "model"},
		Rhythm:         &footfallv1.Rhythm{RecencyDays: .5, UsualGap: 1, Overdue: .5},
		Cart:           []*footfallv1.CartItem{{ProductId: "tea", Quantity: 2}},
		Attributes:     map[string]string{"income": "35-49K", "age": "35-44"},
		Audiences: []*footfallv1.Membership{{
			Audience: "about_to_leave", Since: timestamp(monday), Offset: 41, Cause: "time", Basis: "forecast",
			Values: map[string]float64{"return_probability": .64, "since(purchase)": 14.7}, Texts: map[string]string{"segment": "regulars"},
		}},
		NextEvaluation: timestamp(monday.Add(180 * 24 * time.Hour)),
	}
	return &Fake{
		Cluster: &footfallv1.Cluster{
			Name: "production", Shards: 2, Timezone: "America/New_York", Currency: "USD", Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN, FoldVersion: 1, LastTick: "2017-01-01",
			Members: []*footfallv1.Member{{
				Name: "n1", State: "active", Roles: []string{"shards", "inference"}, Devices: []string{"CPU:0"}, HttpAddress: "127.0.0.1:8080",
				GrpcAddress: "127.0.0.1:8081", Version: "v1", Shards: 2, Started: timestamp(Now.Add(-90 * time.Minute)),
			}},
		},
		Shards: &footfallv1.ListShardsResponse{Shards: []*footfallv1.Shard{
			{
				Shard: 0, Owner: "n1", State: "active", Epoch: 3, Offset: 1041, Lag: 12, Customers: 12345, Resident: 12000, Rate: 1234.5, Events: 9876543, ApplyShare: .0312, QueryRate: 4.25,
				Unscored: 7, LastTick: "2017-01-01", LastCheckpoint: timestamp(Now.Add(-8 * time.Second)), ResidentBytes: 3 << 20, Sweeping: true,
			},
			{Shard: 1, State: "failed", Epoch: 2, Offset: -1, Error: "log_gap: shard 1 needs offset 5,\nbut its log begins at 9"},
		}},
		Hot: &footfallv1.ListHotCustomersResponse{Missing: []uint32{1}, Customers: []*footfallv1.HotCustomer{
			{CustomerId: "900", Owner: "n1", Rate: 12.5, Events: 1480, Error: 4}, {CustomerId: "\x1b[2J", Owner: "n1", Rate: .26, Events: 32, Error: 20},
		}},
		Trackers: &footfallv1.ListTrackersResponse{
			Calls: []*footfallv1.TrackerCalls{
				{Name: "Wishlist Viewed", Count: 12300, LastTime: timestamp(Now.Add(-time.Hour)), Sdks: []string{"analytics.js 1.84.3"}, Keys: []string{"web"}},
				{
					Name: "Order Completed", Kinds: []string{"purchase"}, Count: 812, Refused: 2, RefusedField: "purchase.lines[0].amount", LastTime: timestamp(Now.Add(-4 * time.Second)),
					Sdks: []string{"analytics-python 2.4.0", "analytics.js 1.84.3"}, Keys: []string{"checkout", "web"},
				},
				{Name: "\x1b[2J", Refused: 1, Count: 1, LastTime: timestamp(Now)},
			},
			Refusals: []*footfallv1.TrackerRefusal{{From: "https://blog.shop.example", Reason: "the key is for other origins", Count: 40, LastTime: timestamp(Now.Add(-time.Minute))}},
		},
		models: &footfallv1.ListModelsResponse{Missing: []string{"n3"}, Models: []*footfallv1.Model{
			{Name: "purchase_prediction", Versions: []*footfallv1.ModelVersion{
				{Version: "3", Predicts: "purchase_7d", State: "serving", Traffic: 1, Device: "n1/CPU:0", Rows: 123456, Nodes: []*footfallv1.ModelPlacement{
					{Node: "n1", State: "serving", Devices: []string{"CPU:0"}, Rows: 123456},
				}, Evaluation: map[string]float64{"rows": 22000, "ece": .0123, "auc": .8281, "log_loss": .5061, "average_precision": .8499, "baseline_visits_auc": .81}},
				{Version: "4", State: "failed", Error: "input features has 9 columns, not 10"},
			}},
			{Name: "segmentation", Versions: []*footfallv1.ModelVersion{
				{Version: "1", State: "serving", Traffic: 1, Device: "CPU:0", Rows: 123456, Evaluation: map[string]float64{"silhouette": .22996, "share_0": .08827}},
			}},
		}},
		letters: &footfallv1.ListDeadLettersResponse{Letters: []*footfallv1.DeadLetter{
			{
				Id: "1-17-2", Source: "footfall.events.1", Shard: 1, Offset: 17, Index: 2, Field: "purchase.currency",
				Reason: "must be empty or USD, the currency of the cluster, not \"EUR\"", EventId: "b-1", CustomerId: "900",
			},
			{Id: "unsharded-0a1b-0", Source: "footfall.unsharded", Field: "customer_id", Reason: "must not contain control characters", EventId: "b-2", CustomerId: "\x1b[2J"},
		}, More: true},
		rules: &footfallv1.EventRules{
			EarliestDate: "1990-01-01", MissingIds: []string{"nan", "none"}, CustomNames: []string{"Email Opened"},
			Timezone: "America/New_York", TimezoneDiffersFrom: "2027-03-14",
		},
		Customer: state,
		explanation: &footfallv1.Explanation{
			Model: "churn_risk", Version: "3", Value: .07, BaselineValue: .13,
			Summary: "The chance of coming back within 28 days is 93%, against 87% for a typical customer.",
			Reasons: []*footfallv1.ExplanationReason{
				{Topic: "recency", Contribution: -.04, Sentence: "The last order was less than a day ago (typical: 5 days); this raises the chance of coming back by 4 points."},
			},
			Contributions: map[string]float64{
				"recency_days": -.04, "visit_days_28": -.025, "gap_ewma": -.0149, "visit_days_7": .02, "log_spend_28": 0, "log_spend_84": .001,
				"visit_days_84": 0, "overdue": -.0011, "departments_28": 0, "discount_share_84": 0,
			},
		},
		history: &footfallv1.GetHistoryResponse{Truncated: true, Entries: []*footfallv1.HistoryEntry{
			{
				Offset: 40, Event: &footfallv1.Event{EventId: "b-1", CustomerId: "900", Time: timestamp(monday), Kind: &footfallv1.Event_Purchase{
					Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "10.00"}, {Amount: "5.00"}}},
				}}, Outcome: "applied", State: state,
			},
			{
				Offset: 41, Index: 1, Event: &footfallv1.Event{EventId: "c-1", CustomerId: "900", Time: timestamp(monday.Add(time.Hour)), Kind: &footfallv1.Event_CouponRedeemed{
					CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: "51800000050"},
				}}, Outcome: "rejected", Reason: "time: is too far ahead",
			},
		}},
		orders: []*footfallv1.Order{
			{
				OrderId: "A-2", EventId: "b-1", Time: timestamp(monday), StoreId: "7", Channel: "web", Counts: true,
				Amount: "20.00", Discount: "3.75", Shipping: "4.00", Tax: "1.00", Repaid: "5.00",
				Lines: []*footfallv1.OrderLine{
					{ProductId: "tea", Department: "DRINKS", Quantity: 2, Amount: "10.00", Discount: "3.75", Repaid: "0.00"},
					{ProductId: "cup", Amount: "5.00", Discount: "0.00", Repaid: "5.00"},
				},
			},
			{
				OrderId: "A-1", EventId: "b-0", Time: timestamp(monday.Add(-24 * time.Hour)), Counts: true,
				Amount: "10.00", Discount: "0.00", Shipping: "0.00", Tax: "0.00", Repaid: "0.00",
				Lines: []*footfallv1.OrderLine{{Amount: "10.00", Discount: "0.00", Repaid: "0.00"}},
			},
		},
		Report:         exampleReport(),
		VerifyProgress: []*footfallv1.VerifyProgress{{Shard: 0, Events: 1200, Customers: 30, Done: 1, Total: 2}, {Shard: 1, Events: 34, Customers: 4, Done: 2, Total: 2}},
	}
}

func exampleReport() *footfallv1.Report {
	r := &footfallv1.Report{
		Name: "rfm", Title: "RFM groups", AsOf: "2017-01-03", Currency: "USD", Notes: []string{"Yesterday was a holiday."},
		Grid: &footfallv1.ReportGrid{Rows: "recency", Columns: "days", Cells: []string{"customers"}},
		Columns: []*footfallv1.ReportColumn{
			{Name: "recency", Title: "Last purchase", Type: "text"},
			{Name: "days", Title: "Shopping days", Type: "text"},
			{Name: "customers", Title: "Customers", Type: "count"},
			{Name: "share", Title: "Share", Type: "share"},
			{Name: "spend", Title: "Spend", Type: "money"},
			{Name: "where", Title: "Customers", Type: "where"},
		},
	}
	for i, recency := range []string{"within 7 days", "over 7 days ago"} {
		for k, days := range []string{"1", "2 or more"} {
			row := map[string]*structpb.Value{
				"recency": structpb.NewStringValue(recency), "days": structpb.NewStringValue(days), "customers": structpb.NewNumberValue(float64(1200 + 10*i + k)),
				"share": structpb.NewNumberValue(.25), "spend": structpb.NewStringValue("1234.50"), "where": structpb.NewStringValue("purchases > " + strconv.Itoa(i)),
			}
			if i+k == 0 {
				row["spend"] = structpb.NewNullValue()
			}
			r.Rows = append(r.Rows, &structpb.Struct{Fields: row})
		}
	}
	return r
}

// Fake is a node with fixed answers. Calls without an answer are unimplemented.
type Fake struct {
	footfallv1.UnimplementedIngestServiceServer
	footfallv1.UnimplementedCustomerServiceServer
	footfallv1.UnimplementedAdminServiceServer

	Cluster *footfallv1.Cluster
	Shards  *footfallv1.ListShardsResponse
	// OnListShards is called before each ListShards.
	OnListShards   func()
	Hot            *footfallv1.ListHotCustomersResponse
	models         *footfallv1.ListModelsResponse
	letters        *footfallv1.ListDeadLettersResponse
	Trackers       *footfallv1.ListTrackersResponse
	rules          *footfallv1.EventRules
	Report         *footfallv1.Report
	LastSetRules   *footfallv1.SetRulesRequest
	Customer       *footfallv1.Customer
	history        *footfallv1.GetHistoryResponse
	orders         []*footfallv1.Order
	VerifyProgress []*footfallv1.VerifyProgress
	LastQuery      *footfallv1.GetCustomerRequest
	// explanation is added to customers if the request asks for one.
	explanation *footfallv1.Explanation
	// OnWaitIdle is called for each WaitIdle.
	OnWaitIdle func(scored bool)
	// IngestOnly rejects queries, as a node does for a token with only the role ingest.
	IngestOnly bool
}

// GetCluster implements the gRPC service.
func (f *Fake) GetCluster(context.Context, *footfallv1.GetClusterRequest) (*footfallv1.Cluster, error) {
	if f.IngestOnly {
		return nil, status.Error(codes.PermissionDenied, "the token lacks the role read: it has ingest")
	}
	return f.Cluster, nil
}

// Publish implements the gRPC service.
func (f *Fake) Publish(_ context.Context, b *footfallv1.EventBatch) (*footfallv1.PublishResponse, error) {
	return &footfallv1.PublishResponse{Accepted: uint32(len(b.GetEvents()))}, nil
}

// DrainMembers implements the gRPC service.
func (f *Fake) DrainMembers(_ context.Context, r *footfallv1.DrainMembersRequest) (*footfallv1.DrainMembersResponse, error) {
	return &footfallv1.DrainMembersResponse{}, f.setState(r.GetMembers(), "drained")
}

// AdmitMembers implements the gRPC service.
func (f *Fake) AdmitMembers(_ context.Context, r *footfallv1.AdmitMembersRequest) (*footfallv1.AdmitMembersResponse, error) {
	return &footfallv1.AdmitMembersResponse{}, f.setState(r.GetMembers(), "active")
}

func (f *Fake) setState(names []string, state string) error {
	for _, name := range names {
		i := slices.IndexFunc(f.Cluster.GetMembers(), func(m *footfallv1.Member) bool { return m.GetName() == name })
		if i < 0 {
			return status.Errorf(codes.NotFound, "there is no member %s: 'footfall cluster' lists the members", name)
		}
		f.Cluster.GetMembers()[i].State = state
	}
	return nil
}

// GetReport implements the gRPC service.
func (f *Fake) GetReport(_ context.Context, r *footfallv1.GetReportRequest) (*footfallv1.Report, error) {
	out := proto.CloneOf(f.Report)
	if r.GetParameters()["by"] != "cell" {
		out.Grid = nil
	}
	return out, nil
}

// ListWarehouseFiles implements the gRPC service.
func (f *Fake) ListWarehouseFiles(_ context.Context, r *footfallv1.ListWarehouseFilesRequest) (*footfallv1.ListWarehouseFilesResponse, error) {
	return &footfallv1.ListWarehouseFilesResponse{Location: "/data", Files: []*footfallv1.WarehouseFile{
		{Path: r.GetTable() + "/month=2026-12/a.parquet", Rows: 1200, Bytes: 20_000}, {Path: r.GetTable() + "/month=2026-12/b.parquet", Rows: 3, Bytes: 900},
	}}, nil
}

// GetRules implements the gRPC service.
func (f *Fake) GetRules(context.Context, *footfallv1.GetRulesRequest) (*footfallv1.EventRules, error) {
	return f.rules, nil
}

// SetRules implements the gRPC service.
func (f *Fake) SetRules(_ context.Context, r *footfallv1.SetRulesRequest) (*footfallv1.EventRules, error) {
	f.LastSetRules = r
	return f.rules, nil
}

// ListShards implements the gRPC service.
func (f *Fake) ListShards(context.Context, *footfallv1.ListShardsRequest) (*footfallv1.ListShardsResponse, error) {
	if f.OnListShards != nil {
		f.OnListShards()
	}
	return f.Shards, nil
}

// ListHotCustomers implements the gRPC service.
func (f *Fake) ListHotCustomers(context.Context, *footfallv1.ListHotCustomersRequest) (*footfallv1.ListHotCustomersResponse, error) {
	return f.Hot, nil
}

// ListModels implements the gRPC service.
func (f *Fake) ListModels(context.Context, *footfallv1.ListModelsRequest) (*footfallv1.ListModelsResponse, error) {
	return f.models, nil
}

// ListTrainings implements the gRPC service.
func (f *Fake) ListTrainings(context.Context, *footfallv1.ListTrainingsRequest) (*footfallv1.Trainings, error) {
	return &footfallv1.Trainings{}, nil
}

// ListDeadLetters implements the gRPC service.
func (f *Fake) ListDeadLetters(context.Context, *footfallv1.ListDeadLettersRequest) (*footfallv1.ListDeadLettersResponse, error) {
	return f.letters, nil
}

// ListTrackers implements the gRPC service.
func (f *Fake) ListTrackers(context.Context, *footfallv1.ListTrackersRequest) (*footfallv1.ListTrackersResponse, error) {
	return f.Trackers, nil
}

// GetCustomer implements the gRPC service.
func (f *Fake) GetCustomer(_ context.Context, r *footfallv1.GetCustomerRequest) (*footfallv1.Customer, error) {
	f.LastQuery = r
	if r.GetWaitFor() == "never" {
		return nil, status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	}
	c := proto.CloneOf(f.Customer)
	if r.GetExplain() != "" {
		c.Explanation = f.explanation
	}
	if r.GetAllowStale() {
		c.AsOf.StaleMs = 2500
	}
	return c, nil
}

// BatchGetCustomers implements the gRPC service.
func (f *Fake) BatchGetCustomers(_ context.Context, r *footfallv1.BatchGetCustomersRequest) (*footfallv1.BatchGetCustomersResponse, error) {
	answer := &footfallv1.BatchGetCustomersResponse{}
	for _, id := range r.GetCustomerIds() {
		if id == f.Customer.GetCustomerId() {
			answer.Customers = append(answer.Customers, f.Customer)
		} else {
			answer.NotFound = append(answer.NotFound, id)
		}
	}
	return answer, nil
}

// FlushWarehouse implements the gRPC service.
func (f *Fake) FlushWarehouse(context.Context, *footfallv1.FlushWarehouseRequest) (*footfallv1.FlushWarehouseResponse, error) {
	return &footfallv1.FlushWarehouseResponse{}, nil
}

// GetShop implements the gRPC service.
func (f *Fake) GetShop(context.Context, *footfallv1.GetShopRequest) (*footfallv1.Shop, error) {
	shop := cycle.Shop{Horizons: cycle.Default, Basis: cycle.Gaps, MedianGap: 6, LongGap: 18}
	return &footfallv1.Shop{
		CycleDays: 7, ShortHorizonDays: 7, HorizonDays: 28, Basis: string(shop.Basis), Description: shop.Describe(),
		OrderValue: "27.00", TopSpend: "2900.00", Currency: "USD", AsOf: "2017-01-02", HistoryDays: 365, Buyers: 2469, RepeatBuyers: 2435,
	}, nil
}

// WaitIdle implements the gRPC service.
func (f *Fake) WaitIdle(_ context.Context, r *footfallv1.WaitIdleRequest) (*footfallv1.WaitIdleResponse, error) {
	f.OnWaitIdle(r.GetScored())
	return &footfallv1.WaitIdleResponse{}, nil
}

// GetHistory implements the gRPC service.
func (f *Fake) GetHistory(context.Context, *footfallv1.GetHistoryRequest) (*footfallv1.GetHistoryResponse, error) {
	return f.history, nil
}

// ListOrders implements the gRPC service. A page is the index of its first order.
func (f *Fake) ListOrders(_ context.Context, r *footfallv1.ListOrdersRequest) (*footfallv1.ListOrdersResponse, error) {
	from, _ := strconv.Atoi(r.GetPage()) // 0 without one
	to := min(from+int(r.GetLimit()), len(f.orders))
	out := &footfallv1.ListOrdersResponse{CustomerId: r.GetCustomerId(), Orders: f.orders[from:to], Total: uint64(len(f.orders))}
	if to < len(f.orders) {
		out.NextPage = strconv.Itoa(to)
	}
	return out, nil
}

// Verify implements the gRPC service.
func (f *Fake) Verify(_ *footfallv1.VerifyRequest, s grpc.ServerStreamingServer[footfallv1.VerifyProgress]) error {
	for _, p := range f.VerifyProgress {
		if err := s.Send(p); err != nil {
			return err
		}
	}
	return nil
}

// Serve starts a fake node and returns its address.
func Serve(t *testing.T, f *Fake) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer()
	footfallv1.RegisterIngestServiceServer(s, f)
	footfallv1.RegisterCustomerServiceServer(s, f)
	footfallv1.RegisterAdminServiceServer(s, f)
	local.ServeGRPC(t, s, l)
	return l.Addr().String()
}
