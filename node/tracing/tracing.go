package tracing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"footfall/messages/health"
	"footfall/messages/redact"
	"footfall/node/config"
)

// Options configure tracing.
type Options struct {
	// Endpoint is an OTLP collector (HTTP or gRPC) or a file for JSON lines, see
	// [config.ParseTraceEndpoint]. Empty turns tracing off.
	Endpoint string
	// Sample is the share, from 0 to 1, of calls that get a trace, among the calls that come
	// without one.
	Sample float64
	// Node and Version identify the process in its traces.
	Node, Version string
	Logger        *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health   *health.Monitor
	Registry prometheus.Registerer
	// Now is the clock.
	Now func() time.Time
}

// Tracing exports the spans of a process. A nil Tracing is valid and has no tracers.
type Tracing struct {
	provider *sdktrace.TracerProvider
	file     io.Closer
	metrics  *metrics
}

// Open starts the export of spans. It returns nil without an endpoint, and does not wait for the
// collector.
func Open(ctx context.Context, o Options) (*Tracing, error) {
	if o.Endpoint == "" {
		return nil, nil
	}
	scheme, rest, err := config.ParseTraceEndpoint(o.Endpoint)
	if err != nil {
		return nil, fmt.Errorf("trace.endpoint: %w", err)
	}
	t := &Tracing{metrics: newMetrics(o.Registry)}
	var exporter sdktrace.SpanExporter
	var collectorURL string
	switch scheme {
	case "file":
		file, err := os.OpenFile(rest, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return nil, fmt.Errorf("trace.endpoint: %w", err)
		}
		t.file = file
		exporter, err = stdouttrace.New(stdouttrace.WithWriter(file))
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
	case "http", "https":
		collectorURL = o.Endpoint
		host, path, _ := strings.Cut(rest, "/")
		options := []otlptracehttp.Option{otlptracehttp.WithEndpoint(host), otlptracehttp.WithTimeout(sendTimeout)}
		if path != "" {
			options = append(options, otlptracehttp.WithURLPath("/"+path))
		}
		if scheme == "http" {
			options = append(options, otlptracehttp.WithInsecure())
		}
		exporter, err = otlptracehttp.New(ctx, options...)
	default:
		options := []otlptracegrpc.Option{otlptracegrpc.WithEndpoint(rest), otlptracegrpc.WithTimeout(sendTimeout)}
		if scheme == "grpc" {
			options = append(options, otlptracegrpc.WithInsecure())
		}
		exporter, err = otlptracegrpc.New(ctx, options...)
	}
	if err != nil {
		return nil, fmt.Errorf("trace.endpoint: %w", err)
	}
	t.provider = sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(&countingExporter{SpanExporter: exporter, url: collectorURL, metrics: t.metrics, logger: o.Logger, health: o.Health}),
		sdktrace.WithSampler(newLimitedSampler(o.Sample, o.Now, t.metrics.limited)),
		sdktrace.WithResource(resource.NewSchemaless(
			attribute.String("service.name", "footfall"),
			attribute.String("service.instance.id", o.Node),
			attribute.String("service.version", o.Version),
		)),
	)
	return t, nil
}

// sendTimeout bounds one attempt to send spans.
const sendTimeout = 5 * time.Second

// Provider returns the provider for instrumentation libraries; nil without tracing.
func (t *Tracing) Provider() trace.TracerProvider {
	if t == nil {
		return nil
	}
	return t.provider
}

// Tracer returns the tracer for the spans of Footfall; nil without tracing.
func (t *Tracing) Tracer() trace.Tracer {
	if t == nil {
		return nil
	}
	return t.provider.Tracer("footfall")
}

// Close sends the remaining spans until ctx ends.
func (t *Tracing) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	err := t.provider.Shutdown(ctx)
	if t.file != nil {
		err = errors.Join(err, t.file.Close())
	}
	return err
}

// countingExporter counts sent and dropped spans. It logs when exports begin to fail and when they
// succeed again.
type countingExporter struct {
	sdktrace.SpanExporter
	// url is the URL of an HTTP collector. Errors quote its path, which may be a token.
	url     string
	metrics *metrics
	logger  *slog.Logger
	health  *health.Monitor
	failing atomic.Bool
}

// ExportSpans implements sdktrace.SpanExporter.
func (c *countingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	err := c.SpanExporter.ExportSpans(ctx, spans)
	if err != nil {
		err = errors.New(redact.ResponseText(err.Error(), c.url))
	}
	c.health.Report(context.WithoutCancel(ctx), health.Traces, "traces cannot be sent", err)
	if err != nil {
		c.metrics.failed.Add(float64(len(spans)))
		if !c.failing.Swap(true) {
			c.logger.Warn("cannot send traces: dropping them", "error", err)
		}
		return nil // the SDK would print the error
	}
	c.metrics.sent.Add(float64(len(spans)))
	if c.failing.Swap(false) {
		c.logger.Info("sending traces again")
	}
	return nil
}
