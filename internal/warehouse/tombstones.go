package warehouse

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	"footfall/actors/fold"
	"footfall/messages/footfallv1"
)

// tombstones returns the rows of new erasures, from the checkpoints of their shards.
func (g *group) tombstones(ctx context.Context, erasures []Erasure) (rows []Tombstone, err error) {
	_, epochs := g.ownedShards()
	metas := map[int32]*footfallv1.CheckpointMeta{}
	for _, e := range erasures {
		if metas[e.Shard] == nil {
			if metas[e.Shard], err = g.Store.Load(ctx, int(e.Shard), epochs[int(e.Shard)]); err != nil {
				return nil, err
			}
		}
		key, all := metas[e.Shard].GetRules().GetEraseKey(), metas[e.Shard].GetTombstones()
		i, found := slices.BinarySearchFunc(all, fold.HashErased(key, e.Customer), func(t *footfallv1.Tombstone, hash uint64) int {
			return cmp.Compare(t.GetCustomer(), hash)
		})
		if !found { // a relay that has found its ID redirected to another person
			continue
		}
		rows = append(rows, Tombstone{
			Customer: fmt.Sprintf("%016x", all[i].GetCustomer()), Time: e.Since,
			Until: time.UnixMilli(all[i].GetUntil()).UTC(), EraseID: fmt.Sprintf("%016x", all[i].GetEvent()),
			Key: hex.EncodeToString(key), KeyShard: e.Shard, KeyShards: int32(g.Identity.Shards), Shard: e.Shard, LogOffset: e.Offset,
		})
	}
	return rows, nil
}

// ReadTombstones returns the rows of files of the table tombstones. An ID has a row for each
// erasure.
func ReadTombstones(ctx context.Context, w *Warehouse, files []File) (all []Tombstone, err error) {
	for _, f := range files {
		err := Read(ctx, w, f, nil, func(rows []Tombstone) error {
			all = append(all, rows...)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Proto returns the tombstone as the fold has it.
func (t *Tombstone) Proto() *footfallv1.Tombstone {
	customer, _ := strconv.ParseUint(t.Customer, 16, 64) // the writer has formatted them
	event, _ := strconv.ParseUint(t.EraseID, 16, 64)
	return &footfallv1.Tombstone{Customer: customer, Until: t.Until.UnixMilli(), Event: event}
}

// EraseKey returns the key with which the ID was hashed.
func (t *Tombstone) EraseKey() *footfallv1.EraseKey {
	key, _ := hex.DecodeString(t.Key) // the writer has encoded it
	return &footfallv1.EraseKey{Key: key, Shard: uint32(t.KeyShard), Shards: uint32(t.KeyShards)}
}
