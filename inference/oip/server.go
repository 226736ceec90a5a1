package oip

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"footfall/inference"
	"footfall/messages"
	pb "footfall/messages/inferencev2"
)

const (
	// platform is the name of SavedModels in the protocol.
	platform = "tensorflow_savedmodel"
	// binaryTensors is the extension for binary tensors after the JSON of HTTP.
	binaryTensors = "binary_tensor_data"
	// expressionProperty and missingProperty, each followed by a feature's name, are the properties
	// of a model that define an expression feature.
	expressionProperty = "expression."
	missingProperty    = "missing."
)

// Backend has the models of a server.
type Backend interface {
	// Ready reports whether the models are loaded.
	Ready() bool
	// Serving returns the contracts of the serving versions in order of name, the default version
	// of a model first. It is empty until Ready.
	Serving() []*inference.Contract
	// Infer returns the scores of the model that the request names, like
	// [inference.CallScorer.Score].
	Infer(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error)
	// MaxRows limits the rows of one request.
	MaxRows() int
}

// Server implements the protocol for a [Backend]. Its fields must not change while it serves.
type Server struct {
	pb.UnimplementedGRPCInferenceServiceServer

	Backend Backend
	// Version is the version of the program.
	Version string
	// Ready, if set, reports whether the node accepts requests, in addition to [Backend].Ready.
	Ready func() bool
	// Timeout applies to requests without a deadline.
	Timeout time.Duration
	Metrics *Metrics
}

// ServerLive implements the gRPC service.
func (s *Server) ServerLive(context.Context, *pb.ServerLiveRequest) (*pb.ServerLiveResponse, error) {
	return observeCall(s, callLive, transportGRPC, func() (*pb.ServerLiveResponse, error) {
		return &pb.ServerLiveResponse{Live: true}, nil
	})
}

// ServerReady implements the gRPC service.
func (s *Server) ServerReady(context.Context, *pb.ServerReadyRequest) (*pb.ServerReadyResponse, error) {
	return observeCall(s, callReady, transportGRPC, func() (*pb.ServerReadyResponse, error) {
		return &pb.ServerReadyResponse{Ready: s.ready()}, nil
	})
}

// ModelReady implements the gRPC service. An unknown model is not ready.
func (s *Server) ModelReady(_ context.Context, r *pb.ModelReadyRequest) (*pb.ModelReadyResponse, error) {
	return observeCall(s, callModelReady, transportGRPC, func() (*pb.ModelReadyResponse, error) {
		_, err := s.contract(r.GetName(), r.GetVersion())
		return &pb.ModelReadyResponse{Ready: err == nil && s.ready()}, nil
	})
}

// ServerMetadata implements the gRPC service.
func (s *Server) ServerMetadata(context.Context, *pb.ServerMetadataRequest) (*pb.ServerMetadataResponse, error) {
	return observeCall(s, callMetadata, transportGRPC, func() (*pb.ServerMetadataResponse, error) { return s.metadata(), nil })
}

// ModelMetadata implements the gRPC service.
func (s *Server) ModelMetadata(_ context.Context, r *pb.ModelMetadataRequest) (*pb.ModelMetadataResponse, error) {
	return observeCall(s, callModelMetadata, transportGRPC, func() (*pb.ModelMetadataResponse, error) {
		return s.modelMetadata(r.GetName(), r.GetVersion())
	})
}

// ModelInfer implements the gRPC service.
func (s *Server) ModelInfer(ctx context.Context, r *pb.ModelInferRequest) (*pb.ModelInferResponse, error) {
	return observeCall(s, callInfer, transportGRPC, func() (*pb.ModelInferResponse, error) {
		q, err := fromGRPC(r)
		if err != nil {
			return nil, err
		}
		response, err := s.infer(ctx, q)
		if err != nil {
			return nil, err
		}
		return response.grpc(r.GetId(), len(r.GetRawInputContents()) > 0), nil
	})
}

func (s *Server) ready() bool { return s.Backend.Ready() && (s.Ready == nil || s.Ready()) }

func (s *Server) metadata() *pb.ServerMetadataResponse {
	return &pb.ServerMetadataResponse{Name: "footfall", Version: s.Version, Extensions: []string{binaryTensors}}
}

func (s *Server) modelMetadata(model, version string) (*pb.ModelMetadataResponse, error) {
	c, err := s.contract(model, version)
	if err != nil {
		return nil, err
	}
	m := &pb.ModelMetadataResponse{Name: c.Name, Platform: platform}
	for _, other := range s.Backend.Serving() {
		if other.Name == c.Name {
			m.Versions = append(m.Versions, other.VersionString())
		}
	}
	for _, in := range c.Inputs {
		m.Inputs = append(m.Inputs, &pb.ModelMetadataResponse_TensorMetadata{Name: in.Name, Datatype: fp32, Shape: shapeOf(in.Shape)})
		if in.Name == inference.Candidates {
			m.Properties = map[string]string{inference.Candidates: strings.Join(in.Features, ",")}
		}
		if in.Name == inference.Features {
			m.Properties = map[string]string{inference.Features: strings.Join(in.Features, ",")}
			for i := range c.Expressions {
				f := &c.Expressions[i]
				m.Properties[expressionProperty+f.Name] = f.Expression
				m.Properties[missingProperty+f.Name] = strconv.FormatFloat(float64(f.Missing), 'g', -1, 32)
			}
		}
	}
	for _, out := range c.Outputs {
		m.Outputs = append(m.Outputs, &pb.ModelMetadataResponse_TensorMetadata{Name: out.Name, Datatype: datatypeOf(out.Kind), Shape: shapeOf(out.Shape)})
	}
	return m, nil
}

// contract returns the contract of a serving version. The error lists the versions that serve.
func (s *Server) contract(model, version string) (*inference.Contract, error) {
	if !s.Backend.Ready() {
		return nil, unavailable("the models are being loaded: try again")
	}
	var names, versions []string
	for _, c := range s.Backend.Serving() {
		if c.Name == model {
			if version == "" || version == c.VersionString() {
				return c, nil
			}
			versions = append(versions, c.VersionString())
		}
		names = append(names, c.Name)
	}
	switch {
	case len(names) == 0:
		return nil, notFound("no model serves here")
	case len(versions) > 0:
		return nil, notFound("version %.80q of %s does not serve: %s does", version, model, list(versions))
	default:
		return nil, notFound("no model %.80q serves: %s do", model, list(slices.Compact(names)))
	}
}

// infer scores the rows of an inference request.
func (s *Server) infer(ctx context.Context, q *inferRequest) (*inferResponse, error) {
	if _, ok := ctx.Deadline(); !ok && s.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Timeout)
		defer cancel()
	}
	for again := q.version == ""; ; again = false {
		c, err := s.contract(q.model, q.version)
		if err != nil {
			return nil, err
		}
		r, err := q.bind(c, s.Backend.MaxRows())
		if err != nil {
			return nil, err
		}
		scores, err := s.Backend.Infer(ctx, *r)
		switch {
		case err == nil:
			return &inferResponse{contract: c, values: scores.Values}, nil
		case again && isNotServing(err):
			// The version was replaced meanwhile, and the client did not ask for a certain one.
		default:
			return nil, statusOf(err)
		}
	}
}
