package api

import (
	"context"
	"time"

	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"footfall/messages/footfallv1"
	"footfall/messages/inferencev2"
)

// watchInterval is how often readiness is computed for clients that watch it.
const watchInterval = time.Second

// healthServer is gRPC's health service. It computes the readiness of the node for each call, and
// regularly while a client watches.
type healthServer struct {
	*health.Server
	ready func() Readiness
}

// Check implements healthpb.HealthServer.
func (h *healthServer) Check(ctx context.Context, r *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	h.update()
	return h.Server.Check(ctx, r)
}

// List implements healthpb.HealthServer.
func (h *healthServer) List(ctx context.Context, r *healthpb.HealthListRequest) (*healthpb.HealthListResponse, error) {
	h.update()
	return h.Server.List(ctx, r)
}

// Watch implements healthpb.HealthServer.
func (h *healthServer) Watch(r *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	h.update()
	go func() {
		t := time.NewTicker(watchInterval)
		defer t.Stop()
		for {
			select {
			case <-t.C:
				h.update()
			case <-stream.Context().Done():
				return
			}
		}
	}()
	return h.Server.Watch(r, stream)
}

// update sets the status of every service to the readiness of the node.
func (h *healthServer) update() {
	status := healthpb.HealthCheckResponse_NOT_SERVING
	if h.ready().Ready {
		status = healthpb.HealthCheckResponse_SERVING
	}
	for _, name := range []string{
		"",
		footfallv1.IngestService_ServiceDesc.ServiceName,
		footfallv1.CustomerService_ServiceDesc.ServiceName,
		footfallv1.AdminService_ServiceDesc.ServiceName,
		inferencev2.GRPCInferenceService_ServiceDesc.ServiceName,
	} {
		h.SetServingStatus(name, status)
	}
}
