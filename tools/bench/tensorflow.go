package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"footfall/actors"
	"footfall/inference"
	"footfall/inference/rollout"
	"footfall/inference/service"
	"footfall/inference/tensorflow"
	"footfall/node/config"
)

// startScorer starts the inference service with one model and default settings.
func (s *Suite) startScorer(ctx context.Context, model string) (_ actors.Scorer, stop func() error, err error) {
	return startModels(ctx, s.Models, []string{model}, config.Default().InferenceThreads)
}

// startModels starts the inference service with the named models of dir.
func startModels(ctx context.Context, dir string, names []string, threads int) (_ actors.Scorer, done func() error, err error) {
	return startCopies(ctx, threads, func(only string) error {
		for _, name := range names {
			if err := os.CopyFS(filepath.Join(only, name), os.DirFS(filepath.Join(dir, name))); err != nil {
				return fmt.Errorf("model %s: %w", name, err)
			}
		}
		return nil
	})
}

// twoVersions implements Versions.
type twoVersions struct {
	*service.Service
	model string
}

func (v twoVersions) Promote(ctx context.Context, version string) error {
	_, err := v.Change(ctx, rollout.Change{Action: rollout.Promote, Model: v.model, Version: version})
	return err
}

// startVersions serves the first version of a model, with a copy of it as the second version.
func (s *Suite) startVersions(ctx context.Context, model string) (_ Versions, done func() error, err error) {
	scorer, done, err := startCopies(ctx, config.Default().InferenceThreads, func(only string) error {
		first := filepath.Join(s.Models, model, "1")
		text, err := os.ReadFile(filepath.Join(first, "model.yaml"))
		if err != nil {
			return err
		}
		for _, version := range []string{"1", "2"} {
			to := filepath.Join(only, model, version)
			if err := os.CopyFS(to, os.DirFS(first)); err != nil {
				return err
			}
			yaml := bytes.Replace(text, []byte("\nversion: 1\n"), []byte("\nversion: "+version+"\n"), 1)
			if err := os.WriteFile(filepath.Join(to, "model.yaml"), yaml, 0o600); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return twoVersions{scorer, model}, done, nil
}

// startCopies serves the models that fill puts into a directory.
func startCopies(ctx context.Context, threads int, fill func(dir string) error) (_ *service.Service, done func() error, err error) {
	only, err := os.MkdirTemp("", "bench-models-")
	if err != nil {
		return nil, nil, err
	}
	remove := func() error { return os.RemoveAll(only) }
	defer func() {
		if err != nil {
			err = errors.Join(err, remove())
		}
	}()
	if err := fill(only); err != nil {
		return nil, nil, err
	}
	runner, err := tensorflow.New(tensorflow.Options{IntraOp: threads})
	if err != nil {
		return nil, nil, err
	}
	s, err := service.Open(ctx, only, runner)
	if err != nil {
		return nil, nil, err
	}
	return s, func() error { return errors.Join(s.Close(), remove()) }, nil
}

// openSession loads a model without the inference actors around it.
func (s *Suite) openSession(ctx context.Context, model string) (inference.Session, *inference.Contract, error) {
	dir := filepath.Join(s.Models, model, "1")
	c, err := inference.ReadContract(dir)
	if err != nil {
		return nil, nil, err
	}
	runner, err := tensorflow.New(tensorflow.Options{IntraOp: config.Default().InferenceThreads})
	if err != nil {
		return nil, nil, err
	}
	session, err := runner.Load(ctx, dir, c, inference.DefaultDevice)
	return session, c, err
}

// partModels are the models that a part runs: a cheap one and an expensive one.
var partModels = []string{"purchase_prediction", "purchase_sequence"}

// startPart starts this program as a part of a benchmark.
func (s *Suite) startPart(ctx context.Context, cores []int, part Part) (*Running, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, "part", "--models", s.Models, "--threads", strconv.Itoa(part.Threads), "--limit", part.Limit.String(),
		"--fold="+strconv.FormatBool(part.Fold), "--score="+strconv.FormatBool(part.Score))
	cmd.Stderr = os.Stderr
	return StartPart(cmd, cores)
}

// runPart runs the hidden subcommand "part", which only startPart calls.
func runPart(ctx context.Context, args []string) error {
	var part Part
	flags := pflag.NewFlagSet("bench part", pflag.ContinueOnError)
	models := flags.String("models", "models", "directory of the models")
	flags.BoolVar(&part.Fold, "fold", false, "fold events")
	flags.BoolVar(&part.Score, "score", false, "score rows")
	flags.IntVar(&part.Threads, "threads", 1, "threads per operation")
	flags.DurationVar(&part.Limit, "limit", time.Second, "duration")
	if err := flags.Parse(args); err != nil {
		return err
	}
	return doPart(ctx, *models, part, os.Stdin, os.Stdout)
}

func doPart(ctx context.Context, models string, part Part, in io.Reader, out io.Writer) error {
	if !part.Score {
		return part.Do(nil, in, out)
	}
	scorer, stop, err := startModels(ctx, models, partModels, part.Threads)
	if err != nil {
		return err
	}
	return errors.Join(part.Do(scorer, in, out), stop())
}
