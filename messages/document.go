package messages

import "fmt"

// Document is a small piece of configuration that all nodes share, and that any of them may change.
type Document struct {
	Kind DocumentKind
	// Name is unique within the kind.
	Name string
	// Generation counts the changes, from 1.
	Generation uint64
	// Changed is the time of the change in Unix microseconds, and grows with each generation. A store
	// that went back in time uses generations again, but not these times.
	Changed int64
	Body    []byte
}

// DocumentKind is the type of a [Document]. Stores use it in their keys.
type DocumentKind string

const (
	// RolloutDocument says which versions of a model serve and which are on trial; its name is the
	// model.
	RolloutDocument DocumentKind = "rollout"
	// AudienceDocument is a saved audience.
	AudienceDocument DocumentKind = "audience"
	// DestinationDocument is the operator-controlled state of a destination.
	DestinationDocument DocumentKind = "destination"
	// CampaignDocument is a campaign.
	CampaignDocument DocumentKind = "campaign"
	// TrainingDocument is the cluster's history of training requests and results. There is only
	// one.
	TrainingDocument DocumentKind = "training"
	// ClusterDocument is other shared state: the drained members, and the parameters of forecasts.
	ClusterDocument DocumentKind = "cluster"
	// TrackerDocument counts the tracker calls that a node has received; its name is the node.
	TrackerDocument DocumentKind = "tracker"
	// ProductDocument is a part of the product catalogue.
	ProductDocument DocumentKind = "product"
	// ImportDocument describes an import; its name is the import's ID.
	ImportDocument DocumentKind = "import"
	// RemovalDocument lists dead letters that were removed, so that a replay does not bring them back.
	RemovalDocument DocumentKind = "removal"
	// StatisticsDocument has the statistics of products, or says which ones are stored.
	StatisticsDocument DocumentKind = "statistics"
)

// The names of documents that more than one package knows.
const (
	// CatalogueHead is the [ProductDocument] that lists the valid parts. It sorts after their names.
	CatalogueHead = "head"
	// DrainedMembers is the [ClusterDocument] that lists the drained members.
	DrainedMembers = "drained"
	// RebuildInProgress is the [ClusterDocument] that keeps nodes from using an unfinished rebuild.
	RebuildInProgress = "rebuild"
)

// DocumentKinds returns all kinds.
func DocumentKinds() []DocumentKind {
	return []DocumentKind{
		RolloutDocument, AudienceDocument, DestinationDocument, TrainingDocument, ClusterDocument, TrackerDocument, ProductDocument, ImportDocument,
		RemovalDocument, StatisticsDocument, CampaignDocument,
	}
}

// GenerationError reports that a document was changed concurrently. The caller must read it again.
type GenerationError struct {
	Kind DocumentKind
	Name string
	// Want is the generation that the caller wanted to replace, Have the stored one; 0 means none.
	Want, Have uint64
}

func (e *GenerationError) Error() string {
	return fmt.Sprintf("generation: the %s %s is at %d, not %d", e.Kind, e.Name, e.Have, e.Want)
}
