package access

import (
	"net/http"
	"strings"
)

// methods maps the full name of each gRPC method to the role that it requires.
var methods = map[string]Role{
	"/footfall.v1.IngestService/Publish":        Ingest,
	"/footfall.v1.IngestService/PublishApplied": Ingest,

	"/footfall.v1.CustomerService/GetCustomer":       Read,
	"/footfall.v1.CustomerService/BatchGetCustomers": Read,
	"/footfall.v1.CustomerService/ListOrders":        Read,
	"/footfall.v1.CustomerService/GetFavourites":     Read,
	"/footfall.v1.CustomerService/Recommend":         Read,
	"/footfall.v1.CustomerService/GetHistory":        Read,
	"/footfall.v1.CustomerService/ListCustomers":     Read,
	"/footfall.v1.CustomerService/ExportCustomers":   Read,
	"/footfall.v1.CustomerService/GetSales":          Read,
	"/footfall.v1.CustomerService/GetShop":           Read,
	"/footfall.v1.CustomerService/ListReports":       Read,
	"/footfall.v1.CustomerService/GetReport":         Read,
	"/footfall.v1.CustomerService/EraseCustomer":     Operate,

	"/footfall.v1.ProductService/PutProducts":    Ingest,
	"/footfall.v1.ProductService/DeleteProducts": Ingest,
	"/footfall.v1.ProductService/GetProduct":     Read,
	"/footfall.v1.ProductService/ListProducts":   Read,

	"/footfall.v1.ImportService/PutImport":     Ingest,
	"/footfall.v1.ImportService/ListImports":   Ingest,
	"/footfall.v1.ImportService/ScanOrders":    Read,
	"/footfall.v1.ImportService/RetractImport": Ingest,
	"/footfall.v1.ImportService/UndoImport":    Ingest,

	"/footfall.v1.AudienceService/ListAudiences":         Read,
	"/footfall.v1.AudienceService/GetAudience":           Read,
	"/footfall.v1.AudienceService/SaveAudience":          Operate,
	"/footfall.v1.AudienceService/DeleteAudience":        Operate,
	"/footfall.v1.AudienceService/TestAudience":          Read,
	"/footfall.v1.AudienceService/ConvertRule":           Read,
	"/footfall.v1.AudienceService/ListNames":             Read,
	"/footfall.v1.AudienceService/ListAudienceCustomers": Read,
	"/footfall.v1.AudienceService/CompareAudience":       Read,
	"/footfall.v1.AudienceService/WatchTransitions":      Read,
	"/footfall.v1.AudienceService/ListDestinations":      Read,
	"/footfall.v1.AudienceService/TestDestination":       Operate,
	"/footfall.v1.AudienceService/PauseDestination":      Operate,
	"/footfall.v1.AudienceService/ResumeDestination":     Operate,
	"/footfall.v1.AudienceService/ReplayDestination":     Operate,
	"/footfall.v1.AudienceService/ListFailedCalls":       Read,
	"/footfall.v1.AudienceService/RetryFailedCalls":      Operate,

	"/footfall.v1.CampaignService/ListCampaigns":   Read,
	"/footfall.v1.CampaignService/GetCampaign":     Read,
	"/footfall.v1.CampaignService/StartCampaign":   Operate,
	"/footfall.v1.CampaignService/StopCampaign":    Operate,
	"/footfall.v1.CampaignService/SetFrequencyCap": Operate,

	"/footfall.v1.AdminService/GetCluster":         Read,
	"/footfall.v1.AdminService/ListShards":         Read,
	"/footfall.v1.AdminService/ListHotCustomers":   Read,
	"/footfall.v1.AdminService/ListWarehouseFiles": Read,
	"/footfall.v1.AdminService/FlushWarehouse":     Ingest, // the last step of an import
	"/footfall.v1.AdminService/ListModels":         Read,
	"/footfall.v1.AdminService/CanaryModel":        Operate,
	"/footfall.v1.AdminService/ShadowModel":        Operate,
	"/footfall.v1.AdminService/PromoteModel":       Operate,
	"/footfall.v1.AdminService/RollbackModel":      Operate,
	"/footfall.v1.AdminService/PublishModel":       Operate,
	"/footfall.v1.AdminService/DownloadModel":      Operate,
	"/footfall.v1.AdminService/ListTrackers":       Read,
	"/footfall.v1.AdminService/ListTrainings":      Read,
	"/footfall.v1.AdminService/RequestTraining":    Operate,
	"/footfall.v1.AdminService/ReportTraining":     Operate,
	"/footfall.v1.AdminService/WaitIdle":           Read,
	"/footfall.v1.AdminService/ListDeadLetters":    Read,
	"/footfall.v1.AdminService/GetDeadLetter":      Read,
	"/footfall.v1.AdminService/Verify":             Operate, // it replays the whole log
	"/footfall.v1.AdminService/Backup":             Operate, // its handler also requires read
	"/footfall.v1.AdminService/DrainMembers":       Operate,
	"/footfall.v1.AdminService/AdmitMembers":       Operate,
	"/footfall.v1.AdminService/Tick":               Operate,
	"/footfall.v1.AdminService/SetClock":           Operate,
	"/footfall.v1.AdminService/GetRules":           Read,
	"/footfall.v1.AdminService/SetRules":           Operate,
	"/footfall.v1.AdminService/ReplayDeadLetters":  Operate,
	"/footfall.v1.AdminService/FixDeadLetter":      Operate,
	"/footfall.v1.AdminService/DropDeadLetters":    Operate,

	"/footfall.v1.NodeService/NoteRejected":    Node,
	"/footfall.v1.NodeService/GetLogRules":     Node,
	"/footfall.v1.NodeService/PrepareShard":    Node,
	"/footfall.v1.NodeService/AwaitRelay":      Node,
	"/footfall.v1.NodeService/ReadTransitions": Node,
	"/footfall.v1.NodeService/PermitCall":      Node,
	"/footfall.v1.NodeService/SelectCustomers": Node,
	"/footfall.v1.NodeService/ExportShard":     Node,
	"/footfall.v1.NodeService/ProfileShard":    Node,
	"/footfall.v1.NodeService/SamplePurchases": Node,
	"/footfall.v1.NodeService/FindNames":       Node,
	"/footfall.v1.NodeService/GetShardSales":   Node,
	"/footfall.v1.NodeService/CountCampaigns":  Node,
	"/footfall.v1.NodeService/GetReportPart":   Node,

	"/inference.GRPCInferenceService/ServerLive":     Read,
	"/inference.GRPCInferenceService/ServerReady":    Read,
	"/inference.GRPCInferenceService/ServerMetadata": Read,
	"/inference.GRPCInferenceService/ModelReady":     Read,
	"/inference.GRPCInferenceService/ModelMetadata":  Read,
	"/inference.GRPCInferenceService/ModelInfer":     Read,

	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      Read,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": Read,

	"/grpc.health.v1.Health/Check": Open,
	"/grpc.health.v1.Health/List":  Open,
	"/grpc.health.v1.Health/Watch": Open,
}

// routes are the HTTP endpoints. HEAD counts as GET. {x} matches one segment of the path, {x...}
// the rest.
var routes = []route{
	{http.MethodGet, "/healthz", Open},
	{http.MethodGet, "/readyz", Open},
	// The console contains no data. Its scripts request them with the token that the user enters.
	{http.MethodGet, "/", Open},
	{http.MethodGet, "/console/{file}", Open},
	// Documentation is public. Alerts link to the runbooks.
	{http.MethodGet, "/runbooks", Open},
	{http.MethodGet, "/runbooks/{name}", Open},
	{http.MethodGet, "/docs", Open},
	{http.MethodGet, "/docs/{page...}", Open},
	{http.MethodGet, "/metrics", Read},
	{http.MethodGet, "/openapi.json", Read},

	{http.MethodPost, "/v1/events", Ingest},
	// The settings that the SDKs of trackers read in a browser contain no data.
	{http.MethodGet, "/v1/projects/{key}/settings", Open},
	{http.MethodOptions, "/v1/projects/{key}/settings", Open},
	{http.MethodGet, "/sourceConfig", Open},
	{http.MethodOptions, "/sourceConfig", Open},
	{http.MethodGet, "/sourceConfig/", Open},
	{http.MethodOptions, "/sourceConfig/", Open},

	{http.MethodPost, "/v1/customers:batchGet", Read},
	{http.MethodGet, "/v1/customers", Read},
	{http.MethodGet, "/v1/sales", Read},
	{http.MethodGet, "/v1/shop", Read},
	{http.MethodGet, "/v1/reports", Read},
	{http.MethodGet, "/v1/reports/{name}", Read},
	{http.MethodGet, "/v1/customers:hot", Read},
	{http.MethodGet, "/v1/customers:get", Read},
	{http.MethodGet, "/v1/customers:export", Read},
	{http.MethodGet, "/v1/customers/{customer_id}", Read},
	{http.MethodDelete, "/v1/customers/{customer_id}", Operate},
	{http.MethodGet, "/v1/customers/{customer_id}/history", Read},
	{http.MethodGet, "/v1/customers/{customer_id}/orders", Read},
	{http.MethodGet, "/v1/customers/{customer_id}/favourites", Read},
	{http.MethodGet, "/v1/customers/{customer_id}/recommendations", Read},
	{http.MethodGet, "/v1/products", Read},
	{http.MethodPost, "/v1/products", Ingest},
	{http.MethodPost, "/v1/products:delete", Ingest},
	{http.MethodGet, "/v1/products:get", Read},
	{http.MethodGet, "/v1/products/{product_id}", Read},
	{http.MethodGet, "/v1/uploads", Ingest},
	{http.MethodPost, "/v1/uploads", Ingest},
	{http.MethodPost, "/v1/uploads:undo", Ingest},
	{http.MethodGet, "/v1/uploads/{id}", Ingest},
	{http.MethodDelete, "/v1/uploads/{id}", Ingest},
	{http.MethodPost, "/v1/uploads/{id}:change", Ingest},
	{http.MethodPost, "/v1/uploads/{id}:start", Ingest},
	{http.MethodGet, "/v1/uploads/{id}/{file}", Ingest},
	{http.MethodGet, "/v1/imports", Ingest},
	{http.MethodPost, "/v1/imports/{id}:undo", Ingest},
	{http.MethodPut, "/v1/imports/{id}", Ingest},
	{http.MethodGet, "/v1/cluster", Read},
	{http.MethodGet, "/v1/shards", Read},
	{http.MethodGet, "/v1/warehouse/files", Read},
	{http.MethodPost, "/v1/warehouse:flush", Ingest},
	{http.MethodGet, "/v1/models", Read},
	{http.MethodPost, "/v1/models/{name}:canary", Operate},
	{http.MethodPost, "/v1/models/{name}:shadow", Operate},
	{http.MethodPost, "/v1/models/{name}:promote", Operate},
	{http.MethodPost, "/v1/models/{name}:rollback", Operate},
	{http.MethodGet, "/v1/trackers", Read},
	{http.MethodGet, "/v1/trainings", Read},
	{http.MethodPost, "/v1/trainings", Operate},
	{http.MethodGet, "/v1/audiences", Read},
	{http.MethodPost, "/v1/audiences:test", Read},
	{http.MethodPost, "/v1/rules:convert", Read},
	{http.MethodGet, "/v1/names", Read},
	{http.MethodGet, "/v1/audiences/{name}", Read},
	{http.MethodPut, "/v1/audiences/{name}", Operate},
	{http.MethodDelete, "/v1/audiences/{name}", Operate},
	{http.MethodGet, "/v1/audiences/{name}/customers", Read},
	{http.MethodGet, "/v1/audiences/{name}/comparison", Read},
	{http.MethodGet, "/v1/transitions", Read},
	{http.MethodGet, "/v1/destinations", Read},
	{http.MethodGet, "/v1/destinations/{name}/failed", Read},
	{http.MethodPost, "/v1/destinations/{name}:test", Operate},
	{http.MethodPost, "/v1/destinations/{name}:pause", Operate},
	{http.MethodPost, "/v1/destinations/{name}:resume", Operate},
	{http.MethodPost, "/v1/destinations/{name}:replay", Operate},
	{http.MethodPost, "/v1/destinations/{name}:retry", Operate},
	{http.MethodGet, "/v1/campaigns", Read},
	{http.MethodPost, "/v1/campaigns", Operate},
	{http.MethodGet, "/v1/campaigns/{name}", Read},
	{http.MethodPost, "/v1/campaigns/{name}:stop", Operate},
	{http.MethodPut, "/v1/frequency-cap", Operate},
	{http.MethodGet, "/v1/deadletters", Read},
	{http.MethodGet, "/v1/deadletters/{id}", Read},
	{http.MethodPost, "/v1/deadletters/{id}:fix", Operate},
	{http.MethodPost, "/v1/deadletters:replay", Operate},
	{http.MethodPost, "/v1/deadletters:drop", Operate},
	{http.MethodPost, "/v1/cluster/members:drain", Operate},
	{http.MethodPost, "/v1/cluster/members:admit", Operate},
	{http.MethodPost, "/v1/clock:tick", Operate},
	{http.MethodPost, "/v1/clock:set", Operate},
	{http.MethodGet, "/v1/rules", Read},
	{http.MethodPost, "/v1/rules:set", Operate},

	{http.MethodGet, "/v2", Read},
	{http.MethodGet, "/v2/{rest...}", Read},
	{http.MethodPost, "/v2/{rest...}", Read},
}

type route struct {
	method, pattern string
	role            Role
}

// trackerPaths are the paths to which the SDKs of trackers send events. Some SDKs add a slash.
var trackerPaths = map[string]bool{
	"/v1/batch": true, "/v1/b": true, "/v1/import": true,
	"/v1/track": true, "/v1/t": true, "/v1/identify": true, "/v1/i": true, "/v1/page": true, "/v1/p": true, "/v1/screen": true, "/v1/s": true,
	"/v1/group": true, "/v1/g": true, "/v1/alias": true, "/v1/a": true,
	"/beacon/v1/batch":                    true,
	"/com.snowplowanalytics.snowplow/tp2": true,
}

// IsTracker reports whether SDKs of trackers send events to a path.
func IsTracker(path string) bool { return trackerPaths[strings.TrimSuffix(path, "/")] }

// RoleOfMethod returns the role that a gRPC method requires; false if the table does not have the
// method.
func RoleOfMethod(fullName string) (Role, bool) {
	r, ok := methods[fullName]
	return r, ok
}

// RoleOfRoute returns the role that an HTTP endpoint requires, or false if the endpoint is not in
// the table. path must be the escaped path, which also selects the handler: an encoded slash does
// not separate segments. The path is not cleaned. The first matching row applies.
func RoleOfRoute(method, path string) (Role, bool) {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if IsTracker(path) {
		switch method {
		case http.MethodPost:
			return Tracker, true
		case http.MethodOptions: // the CORS preflight has no key
			return Open, true
		default:
			return Open, false
		}
	}
	for _, r := range routes {
		if r.method == method && matches(r.pattern, path) {
			return r.role, true
		}
	}
	return Open, false
}

// MethodsOf returns the methods that an HTTP path accepts; none if the table does not have the
// path.
func MethodsOf(path string) []string {
	var out []string
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodOptions} {
		if _, ok := RoleOfRoute(method, path); ok {
			out = append(out, method)
		}
	}
	return out
}

// matches compares a path with a pattern, segment by segment.
func matches(pattern, path string) bool {
	for {
		want, restOfPattern, moreWanted := strings.Cut(pattern, "/")
		have, restOfPath, more := strings.Cut(path, "/")
		if strings.HasSuffix(want, "...}") {
			return true
		}
		switch open, end := strings.IndexByte(want, '{'), strings.IndexByte(want, '}'); {
		case open < 0 && want != have:
			return false
		case open >= 0:
			middle, ok := strings.CutSuffix(have, want[end+1:])
			if !ok || !strings.HasPrefix(middle, want[:open]) || len(middle) <= open {
				return false
			}
		}
		if moreWanted != more {
			return false
		}
		if !more {
			return true
		}
		pattern, path = restOfPattern, restOfPath
	}
}
