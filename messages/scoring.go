package messages

import (
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
)

// ScoreRequest asks for the scores of a matrix of customers, from every serving model or from one
// named model. Shards send it to their node's models, and nodes pass it on to devices. The matrices
// must not be modified once a device has taken the request, even after the reply: a hung run may
// still read them.
type ScoreRequest struct {
	Rows int
	// Features has all features of Rows customers, row by row, in the order of
	// behavior.FeatureTable and then of Expressions. Each model picks its own.
	Features []float32
	// Expressions identifies the last columns of Features. It is empty unless a model reads
	// expression features.
	Expressions []FeatureExpression
	// Sequences has Rows × 10 × 5 values, as behavior.Sequence orders them.
	Sequences []float32
	// Candidates has the rows for the model [Ranker], each for one customer and product, in the
	// order of recommend.FeatureNames.
	Candidates []float32
	// Customers has a [CustomerHash] for each row; without it no canary and no shadow scores the
	// rows.
	Customers []uint64
	// Model, if set, is the only model to run; a matrix that it does not read may then be empty.
	// Version, if set, is the required version.
	Model, Version string
	// Synthetic rows describe no real customer, so the drift metrics of model inputs exclude them.
	Synthetic bool
	// Local keeps the rows on the devices of this process. It is set on rows that another node has
	// sent.
	Local bool
	// Deadline bounds the retries on other devices after a failure; the zero time means the
	// default.
	Deadline time.Time
	// Reply is called exactly once, from any goroutine, and must not block.
	Reply func(ScoreReply)
}

// AllowsChallenger reports whether a canary or shadow may score the rows of its customers. They do
// so for requests of shards and for recommendations, but not for calls of a single model.
func (r *ScoreRequest) AllowsChallenger() bool {
	return r.Model == "" || r.Model == Ranker && r.Version == "" && len(r.Customers) > 0
}

// FeatureExpression identifies a feature that a user has defined. It has no name, because two model
// versions may define one name differently.
type FeatureExpression struct {
	// Text is the expression.
	Text string
	// Missing replaces a missing result.
	Missing float32
}

// Ranker is the name of the model that orders recommended products. It scores products instead of
// customers, so it runs only for requests that name it.
const Ranker = "product_ranker"

// ScoreReply has the scores of every model that could score the rows. If all models failed, Err
// says why. If no model is serving, it has neither scores nor an error.
type ScoreReply struct {
	Models []ModelScores
	Err    error
	// Whole is set if, for each model in Models, it includes all versions whose scores customers
	// see.
	Whole bool
	// DeviceErr is set if the device failed rather than the rows, so another device may succeed.
	DeviceErr *DeviceError
}

// ModelScores has one value of one model version for each row, in the order of the request. A
// second element of the same model comes from a canary: its values replace the first element's
// values for the rows that it names.
type ModelScores struct {
	Model, Version string
	Values         []float32
	// Rows are the numbers of the rows that Values belong to, ascending; nil means all rows.
	Rows []uint32
	// Share is the share of all customers that a canary scores; 0 for a champion.
	Share float64
}

// CustomerHash returns the hash by which canaries and shadows choose their share of the customers.
func CustomerHash(id []byte) uint64 { return xxhash.Sum64(id) }

// DeviceFailure is why a device failed. It is also a label of metrics.
type DeviceFailure string

// The kinds of device failure.
const (
	// DeviceRunFailed: models fail on the device, whatever the rows.
	DeviceRunFailed DeviceFailure = "run"
	// DeviceHangs: a run exceeds its timeout.
	DeviceHangs DeviceFailure = "hang"
	// DeviceLoadFailed: the device can't load models that other devices serve.
	DeviceLoadFailed DeviceFailure = "load"
)

// DeviceError reports that a device does not work, whatever the rows.
type DeviceError struct {
	Device string
	Reason DeviceFailure
	// Whole is set if no model runs on the device.
	Whole bool
	Err   error
}

func (e *DeviceError) Error() string {
	return fmt.Sprintf("inference: device %s fails: %v", e.Device, e.Err)
}

func (e *DeviceError) Unwrap() error { return e.Err }
