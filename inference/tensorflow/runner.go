package tensorflow

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	tf "github.com/galeone/tensorflow/tensorflow/go"
	pb "github.com/galeone/tensorflow/tensorflow/go/core/protobuf/for_core_protos_go_proto"
	"google.golang.org/protobuf/proto"

	"footfall/inference"
)

// tag marks the graph for serving in an exported model.
const tag = "serve"

// Version returns the version of the library: "TensorFlow 2.21.0".
func (r *Runner) Version() string { return "TensorFlow " + tf.Version() }

// Load implements [inference.Runner]. Devices are "CPU:0" and so on.
func (r *Runner) Load(ctx context.Context, dir string, c *inference.Contract, device string) (inference.Session, error) {
	s, err := r.load(ctx, dir, c, device, false)
	if err != nil {
		return nil, fmt.Errorf("tensorflow: %w", err)
	}
	return s, nil
}

// LoadInBackground implements [inference.BackgroundLoader].
func (r *Runner) LoadInBackground(ctx context.Context, dir string, c *inference.Contract, device string) (inference.Session, func(serving bool), error) {
	s, err := r.load(ctx, dir, c, device, true)
	if err != nil {
		return nil, nil, fmt.Errorf("tensorflow: %w", err)
	}
	return s, func(serving bool) { s.background.Store(!serving) }, nil
}

// load opens a session.
func (r *Runner) load(ctx context.Context, dir string, c *inference.Contract, device string, background bool) (*session, error) {
	config, err := r.config(device)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(tensorHandle.err, graphHandle.err, savedHandle.err, sessionHandle.err, operationHandle.err); err != nil {
		return nil, err
	}
	saved, graph, err := readSavedModel(dir)
	if err != nil {
		return nil, err
	}
	s, err := bind(graph, c)
	if err != nil {
		return nil, err
	}
	prune(graph, s)
	s.background.Store(background)
	pin(graph, "/device:"+device)

	folder, err := os.MkdirTemp("", "footfall-model-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(folder) //nolint:errcheck // it has one small file
	if err := writeSavedModel(folder, dir, saved); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	if err := s.open(folder, config); err != nil {
		return nil, errors.New(strings.ReplaceAll(err.Error(), folder, dir))
	}
	return s, nil
}

// open loads the prepared directory and finds the tensors of the signature in its graph.
func (s *session) open(folder string, config []byte) (err error) {
	if s.model, err = openModel(folder, config, s.background.Load()); err != nil {
		return err
	}
	err = recoverError(func() {
		for i, in := range s.inputs {
			s.inputs[i].tensor = s.model.Op(in.operation, in.index)
		}
		s.fetches = []tf.Output{s.model.Op(s.output.operation, s.output.index)}
	})
	if err != nil {
		return errors.Join(err, s.Close())
	}
	return nil
}

// recoverError runs f and turns a panic into an error of one line: tfgo panics on errors of the
// library. Panics of the Go runtime stay panics.
func recoverError(f func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case runtime.Error:
			panic(p)
		case error:
			err = errors.New(oneLine(p.Error()))
		default:
			err = errors.New(oneLine(fmt.Sprint(p)))
		}
	}()
	f()
	return nil
}

// oneLine shortens a message of the library, which may have pages of internals, to one line.
func oneLine(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "\n")
	const maxLength = 400
	if len(s) > maxLength {
		s = strings.ToValidUTF8(s[:maxLength], "") + "…"
	}
	return strings.ToValidUTF8(s, "?")
}

// readSavedModel reads saved_model.pb and returns it with its graph for serving.
func readSavedModel(dir string) (*pb.SavedModel, *pb.MetaGraphDef, error) {
	text, err := os.ReadFile(filepath.Join(dir, "saved_model.pb"))
	if err != nil {
		return nil, nil, err
	}
	saved := new(pb.SavedModel)
	if err := proto.Unmarshal(text, saved); err != nil {
		return nil, nil, fmt.Errorf("saved_model.pb is not a SavedModel: %w", err)
	}
	for _, g := range saved.GetMetaGraphs() {
		if tags := g.GetMetaInfoDef().GetTags(); len(tags) == 1 && tags[0] == tag {
			if g.GetSaverDef() != nil {
				// Without this file the library would load the model without variables.
				if _, err := os.Stat(filepath.Join(dir, "variables", "variables.index")); err != nil {
					return nil, nil, err
				}
			}
			return saved, g, nil
		}
	}
	return nil, nil, fmt.Errorf("saved_model.pb has no graph with the tag %q: export the model for serving", tag)
}

// writeSavedModel writes saved into folder, with links to the other files in dir.
func writeSavedModel(folder, dir string, saved *pb.SavedModel) error {
	text, err := proto.Marshal(saved)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(folder, "saved_model.pb"), text, 0o600); err != nil {
		return err
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return err
	}
	for _, part := range []string{"variables", "assets"} {
		if _, err := os.Stat(filepath.Join(dir, part)); err == nil {
			if err := os.Symlink(filepath.Join(dir, part), filepath.Join(folder, part)); err != nil {
				return err
			}
		}
	}
	return nil
}

// pin assigns all operations of a graph and its functions to a device.
func pin(g *pb.MetaGraphDef, device string) {
	for _, n := range g.GetGraphDef().GetNode() {
		n.Device = device
	}
	for _, f := range g.GetGraphDef().GetLibrary().GetFunction() {
		for _, n := range f.GetNodeDef() {
			n.Device = device
		}
	}
}
