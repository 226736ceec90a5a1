package imports

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/messages/footfallv1"
)

const (
	stateRunning = footfallv1.ImportState_IMPORT_STATE_RUNNING
	stateDone    = footfallv1.ImportState_IMPORT_STATE_DONE
	stateUndoing = footfallv1.ImportState_IMPORT_STATE_UNDOING
	stateUndone  = footfallv1.ImportState_IMPORT_STATE_UNDONE
)

// knownImports is what the cluster's list says about the files of an import. Imports that were
// undone count only for firstStarted.
type knownImports struct {
	// id is the import's ID. It is the base ID, or one that [nextID] has derived from it.
	id string
	// previous is an earlier run of the same import, and overtaken says that another import has
	// started since.
	previous  *footfallv1.ImportInfo
	overtaken bool
	// renewed is set if the import gets the next ID, and replaces its previous run.
	renewed bool
	// earlier has the IDs of the imports of the same files and kind with another mapping.
	earlier []string
	// others are the imports of other files with orders.
	others []*footfallv1.ImportInfo
	// asOf is the highest as-of of the files, and firstStarted the time of their first import. Dated
	// later, their rows would bring back the customers who were erased since.
	asOf, firstStarted time.Time
	// lastChange is the time at which any entry of the list last changed.
	lastChange time.Time
}

func (i *Import) findKnown(ctx context.Context) (k knownImports, err error) {
	list, err := listImports(ctx, i.client)
	digest := i.digest()
	k.id = i.baseID
	for id, n := i.baseID, 0; n <= len(list); id, n = nextID(id), n+1 {
		if slices.ContainsFunc(list, func(e *footfallv1.ImportInfo) bool { return e.GetId() == id && e.GetState() != stateUndone }) {
			k.id = id
		}
	}
	for n, e := range list {
		k.lastChange = later(k.lastChange, e.GetUpdated().AsTime())
		if e.GetDigest() != digest {
			if Kind(e.GetKind()) == Orders && e.GetState() != stateUndone {
				k.others = append(k.others, e)
			}
			continue
		}
		started := e.GetStarted().AsTime()
		if asOf := e.GetAsOf().AsTime(); Kind(e.GetKind()) == Customers && asOf.Before(started) {
			started = asOf // the entry may have replaced an undone one
		}
		if k.firstStarted.IsZero() || started.Before(k.firstStarted) {
			k.firstStarted = started
		}
		if e.GetKind() != i.input.Kind || e.GetState() == stateUndone {
			continue
		}
		if e.GetId() == k.id {
			k.previous, k.overtaken = e, n > 0
		} else if Kind(e.GetKind()) != Products {
			k.earlier = append(k.earlier, e.GetId())
		}
		k.asOf = later(k.asOf, e.GetAsOf().AsTime())
	}
	return k, err
}

// nextID returns the ID under which an import is repeated if it must replace equally new versions of
// a later import. Under its old ID, the fold would ignore its events as repeats.
func nextID(id string) string { return digestOf(id)[:idLength] }

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func listImports(ctx context.Context, c *client.Client) ([]*footfallv1.ImportInfo, error) {
	list, err := call(ctx, func(ctx context.Context) (*footfallv1.ListImportsResponse, error) {
		return c.ListImports(ctx, &footfallv1.ListImportsRequest{})
	})
	return list.GetImports(), err
}

func putImport(ctx context.Context, c *client.Client, info *footfallv1.ImportInfo, state footfallv1.ImportState) error {
	info.State = state
	_, err := call(ctx, func(ctx context.Context) (*footfallv1.ImportInfo, error) { return c.PutImport(ctx, info) })
	return err
}

// List returns the cluster's imports, the newest first.
func List(ctx context.Context, c *client.Client) ([]Entry, error) {
	list, err := listImports(ctx, c)
	entries := make([]Entry, len(list))
	for n, e := range list {
		entries[n] = Entry{
			ID: e.GetId(), Kind: Kind(e.GetKind()), Files: e.GetFiles(), Started: e.GetStarted().AsTime(),
			State:  strings.ToLower(strings.TrimPrefix(e.GetState().String(), "IMPORT_STATE_")),
			Orders: int64(e.GetOrders()), Customers: int64(e.GetCustomers()), Products: int64(e.GetProducts()),
			Revenue: e.GetRevenue(), First: e.GetFirstDay(), Last: e.GetLastDay(),
		}
		if e.GetAsOf() != nil {
			entries[n].AsOf = e.GetAsOf().AsTime()
		}
	}
	return entries, err
}

// Undo withdraws all events of an import. It is safe to call it again, also after an interruption.
// progress may be nil.
func Undo(ctx context.Context, c *client.Client, id string, progress func(Progress)) (*Undone, error) {
	list, err := listImports(ctx, c)
	if err != nil {
		return nil, err
	}
	n := slices.IndexFunc(list, func(e *footfallv1.ImportInfo) bool { return e.GetId() == id })
	if n < 0 {
		return nil, fmt.Errorf("there is no import %q; 'footfall imports' lists them", id)
	}
	info := list[n]
	if Kind(info.GetKind()) == Products {
		return nil, fmt.Errorf("import %s has only products, and the catalogue keeps no earlier versions: import the right file, "+
			"or use 'footfall products delete'", id)
	}
	u := &Undone{ID: id, Stays: []string{"IDs that were merged stay merged, views and carts stay, and destinations keep what they were sent."}}
	if info.GetProducts() > 0 {
		u.Stays = append(u.Stays, "Its products stay in the catalogue.")
	}
	for _, e := range list {
		switch overlaps := e.GetFirstDay() != "" && e.GetFirstDay() <= info.GetLastDay() && info.GetFirstDay() <= e.GetLastDay(); {
		case e == info || e.GetKind() != info.GetKind():
		case e.GetState() == stateUndone && e.GetDigest() == info.GetDigest():
			u.Stays = append(u.Stays, fmt.Sprintf("The other reading of the same files, %s, does not come back.", e.GetId()))
		case e.GetState() != stateUndone && overlaps && len(u.Stays) < maxStays:
			u.Stays = append(u.Stays, fmt.Sprintf("Orders that import %s (%s) also has still count.", e.GetId(), strings.Join(e.GetFiles(), ", ")))
		}
	}
	if u.Customers, err = retract(ctx, c, info, progress); err != nil {
		return nil, err
	}
	return u, nil
}

// maxStays bounds the sentences about other imports in the result of an undo.
const maxStays = 6

// retract withdraws an import from all shards, and records that in the list. It returns the number
// of changed customers.
func retract(ctx context.Context, c *client.Client, info *footfallv1.ImportInfo, progress func(Progress)) (customers int64, err error) {
	cluster, err := getCluster(ctx, c)
	switch {
	case err == nil: // a pass over the shards shows the progress
		if err = putImport(ctx, c, info, stateUndoing); err != nil {
			return 0, err
		}
		err = eachShard(ctx, cluster, StepUndo, progress, func(ctx context.Context, shard uint32) (func() error, error) {
			r, err := c.RetractImport(ctx, &footfallv1.RetractImportRequest{Id: info.GetId(), Shard: shard, SkipRelays: shard > 0})
			return func() error { customers += int64(r.GetCustomers()); return nil }, err
		})
	case status.Code(err) == codes.PermissionDenied: // only the node knows its shards
		err = nil
	}
	if err != nil {
		return 0, err
	}
	// The node finds the remaining customers, such as those that a merge has moved meanwhile.
	err = retryLong(ctx, func(ctx context.Context) error {
		r, err := c.UndoImport(ctx, &footfallv1.UndoImportRequest{Id: info.GetId()})
		customers += int64(r.GetCustomers())
		return err
	})
	return customers, err
}

const (
	// concurrentShards is the number of shards that are scanned or retracted at a time.
	concurrentShards = 4
	// longCallTimeout limits a call that reads all customers of a shard.
	longCallTimeout = 30 * time.Minute
)

// retryLong is [client.Retry] for a call that may take longer than its attempts.
func retryLong(ctx context.Context, attempt func(context.Context) error) error {
	return client.Retry(ctx, client.DefaultRetryTimeout, func(context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, longCallTimeout)
		defer cancel()
		return attempt(ctx)
	})
}

// eachShard calls attempt for every shard until it succeeds, for several shards at a time. It then
// calls the function that attempt has returned, for one shard at a time. Shard 0 comes first and
// alone, so that only its call has to wait for events that are on their way between shards.
func eachShard(ctx context.Context, cluster *footfallv1.Cluster, step Step, progress func(Progress),
	attempt func(ctx context.Context, shard uint32) (commit func() error, err error),
) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentShards)
	var mu sync.Mutex
	p := Progress{Step: step, Total: int64(cluster.GetShards()), Detail: "shards"}
	do := func(shard uint32) error {
		var commit func() error
		err := retryLong(ctx, func(ctx context.Context) (err error) {
			commit, err = attempt(ctx, shard)
			return err
		})
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if p.Done++; progress != nil {
			progress(p)
		}
		return commit()
	}
	group.Go(func() error {
		err := do(0)
		for shard := uint32(1); err == nil && shard < cluster.GetShards(); shard++ {
			group.Go(func() error { return do(shard) })
		}
		return err
	})
	return group.Wait()
}

// FlushWarehouse makes every later report include the events that were accepted so far.
func FlushWarehouse(ctx context.Context, c *client.Client) error {
	err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) error {
		_, err := c.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{})
		return err
	})
	if err != nil {
		return fmt.Errorf("the events were accepted, but reports may lack them for a minute: %w", err)
	}
	return nil
}
