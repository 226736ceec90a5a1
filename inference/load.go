package inference

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"footfall/inference/rollout"
	"footfall/messages"
)

// Apply makes the versions of a plan serve. New versions are loaded and warmed up beside the
// serving ones, which they replace between two batches. Running batches finish with the old
// versions.
func (d *Device) Apply(ctx context.Context, r *Registry, plan rollout.Plan) error {
	d.applying.Lock()
	defer d.applying.Unlock()
	set, err := d.prepare(ctx, r, plan)
	if err != nil {
		return err
	}
	return d.install(set)
}

// prepare returns the set of versions for a plan. It keeps versions that serve already, and loads
// and warms up the others. If no champion can be loaded, the model keeps its versions. Errors are
// ctx's.
func (d *Device) prepare(ctx context.Context, r *Registry, plan rollout.Plan) (*versionSet, error) {
	var (
		champions   []*loadedVersion
		challengers []*challenger
		fresh       []*loadedVersion
	)
	before := d.loaded.Load()
	get := func(v Version, model string) *loadedVersion {
		same := func(loaded *loadedVersion) bool { return loaded.contract == v.Contract }
		if before != nil {
			if i := slices.IndexFunc(before.versions, same); i >= 0 {
				return before.versions[i]
			}
		}
		if i := slices.IndexFunc(fresh, same); i >= 0 { // the fallback for a champion may be the challenger
			return fresh[i]
		}
		loaded, err := d.tryLoad(ctx, model, v)
		if err != nil {
			return nil
		}
		fresh = append(fresh, loaded)
		return loaded
	}
	for _, m := range r.Models() {
		if m.Err != nil {
			d.Log.Error("model can't be served", "model", m.Name, "device", d.Device, "error", m.Err)
		}
		state := plan[m.Name]
		champion := d.chooseChampion(ctx, r, m, state, before.champion(m.Name), get)
		if ctx.Err() == nil && champion != nil {
			champions = append(champions, champion)
			if c := d.loadChallenger(r, m.Name, state.Challenger, champion, get); c != nil {
				challengers = append(challengers, c)
			}
		}
		if ctx.Err() != nil {
			err := context.Cause(ctx)
			for _, v := range fresh {
				err = errors.Join(err, d.close(v))
			}
			return nil, fmt.Errorf("inference: loading models: %w", err)
		}
	}
	slices.SortFunc(champions, func(a, b *loadedVersion) int { return strings.Compare(a.contract.Name, b.contract.Name) })
	set := newVersionSet(champions, challengers, d.Metrics)
	for _, v := range fresh {
		if !set.has(v) {
			d.closeAndLog(v)
		}
	}
	return set, nil
}

// chooseChampion returns the champion of a model: the version that its state names, else the one
// that serves now, else the first candidate that loads; nil if there is none.
func (d *Device) chooseChampion(ctx context.Context, r *Registry, m Model, state rollout.State, current *loadedVersion, get func(Version, string) *loadedVersion) *loadedVersion {
	// A registry may lack the named version, for example while a file is copied: that must not
	// replace a serving version.
	_, listed := r.Version(m.Name, state.Champion)
	if current != nil && (len(m.Versions) == 0 || state.Champion != "" && !listed) {
		return current
	}
	for _, v := range championCandidates(m, state) {
		if ctx.Err() != nil {
			return nil
		}
		if champion := cmp.Or(get(v, m.Name), current); champion != nil {
			return champion
		}
	}
	return nil
}

// championCandidates returns the versions that may become champion, in the order in which they are
// tried.
func championCandidates(m Model, state rollout.State) []Version {
	order := func(v Version) int {
		switch v.Name {
		case state.Champion:
			return 0
		case state.Previous:
			return 1
		}
		return 2
	}
	all := slices.DeleteFunc(slices.Clone(m.Versions), func(v Version) bool {
		_, refused := state.Refusal(v.Name)
		return v.Name != state.Champion && (refused || state.Challenger != nil && v.Name == state.Challenger.Version)
	})
	slices.SortStableFunc(all, func(a, b Version) int { return cmp.Compare(order(a), order(b)) })
	return all
}

// loadChallenger returns the challenger of a state; nil if there is none or it can't serve.
func (d *Device) loadChallenger(r *Registry, model string, c *rollout.Challenger, champion *loadedVersion, get func(Version, string) *loadedVersion) *challenger {
	if c == nil || c.Version == champion.version {
		return nil
	}
	v, ok := r.Version(model, c.Version)
	if !ok {
		return nil
	}
	loaded := get(v, model)
	if loaded == nil {
		return nil
	}
	if err := loaded.checkComparable(champion); err != nil {
		d.failures.Store(v.Contract, &LoadError{Model: model, Version: v.Name, Err: err})
		return nil
	}
	return &challenger{
		loadedVersion: loaded, champion: champion, shadow: c.Mode == rollout.Shadow, share: c.Share,
		model: messages.ModelHash(model), trial: d.stats.trial(model, c),
	}
}

// tryLoad loads a version, unless an earlier attempt has failed permanently.
func (d *Device) tryLoad(ctx context.Context, model string, v Version) (*loadedVersion, error) {
	err := v.Err
	if err == nil {
		if known := d.failure(v.Contract); known != nil && !IsTransient(known) {
			return nil, known
		}
		var loaded *loadedVersion
		if loaded, err = d.loadVersion(ctx, model, v); err == nil {
			d.failures.Delete(v.Contract)
			d.Log.Info("model version is loaded", "model", model, "version", v.Name, "device", d.Device)
			return loaded, nil
		}
		err = &LoadError{Model: model, Version: v.Name, Err: err}
		d.failures.Store(v.Contract, err)
		if ctx.Err() == nil {
			d.Metrics.loadFailed(model)
		}
	}
	d.Log.Error("model version can't be served", "model", model, "version", v.Name, "device", d.Device, "error", err)
	return nil, err
}

// failure returns why a version can't be loaded here.
func (d *Device) failure(c *Contract) error {
	if err, ok := d.failures.Load(c); ok {
		return err.(error)
	}
	return nil
}

// loadVersion loads a version and runs it with the smallest and the largest batch, so that the
// first customers do not wait for graph optimization and a version that cannot run never serves.
func (d *Device) loadVersion(ctx context.Context, model string, v Version) (_ *loadedVersion, err error) {
	dir := v.Dir
	if d.Fetch != nil {
		if dir, err = d.Fetch(ctx, model, v); err != nil {
			return nil, err
		}
	}
	if d.Loading != nil {
		done, err := d.Loading(model, v)
		if err != nil {
			return nil, err
		}
		defer done()
	}
	session, setServing, err := d.loadSession(ctx, dir, v.Contract)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	loaded := newLoadedVersion(v.Contract, session, d)
	loaded.setServing = setServing
	for _, rows := range []int{1, d.MaxRows} {
		if err := loaded.warmUp(rows); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: warm-up with %d rows: %w", dir, rows, err), session.Close())
		}
	}
	if d.Probe {
		if err := loaded.probe(); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: probe with rows like the training rows: %w", dir, err), session.Close())
		}
	}
	loaded.series = d.Metrics.model(v.Contract, d.Device)
	loaded.setServing(true)
	return loaded, nil
}

// loadSession loads a version in the background if other versions serve, so that it does not slow
// them down.
func (d *Device) loadSession(ctx context.Context, dir string, c *Contract) (Session, func(bool), error) {
	set := d.loaded.Load()
	if background, ok := d.Runner.(BackgroundLoader); ok && set != nil && len(set.versions) > 0 {
		return background.LoadInBackground(ctx, dir, c, d.Device)
	}
	session, err := d.Runner.Load(ctx, dir, c, d.Device)
	return session, func(bool) {}, err
}

// install activates the set that prepare last returned. It returns once the next batch will use the
// set.
func (d *Device) install(set *versionSet) error {
	done := make(chan struct{})
	if d.post(swapVersions{set, done}) {
		<-done
		return nil
	}
	return errors.Join(d.discard(set), ErrClosed)
}

// discard closes the versions of a set that were loaded for it.
func (d *Device) discard(set *versionSet) error {
	var errs []error
	before := d.loaded.Load()
	for _, v := range set.versions {
		if !before.has(v) {
			errs = append(errs, d.close(v))
		}
	}
	return errors.Join(errs...)
}

// unloadInBackground closes a version that no batch uses any more.
func (d *Device) unloadInBackground(v *loadedVersion) {
	d.unloading.Go(func() {
		v.setServing(false)
		if d.closeAndLog(v) {
			d.Log.Info("model version is unloaded", "model", v.contract.Name, "version", v.version, "device", d.Device)
		}
	})
}

func (d *Device) closeAndLog(v *loadedVersion) bool {
	err := d.close(v)
	if err != nil {
		d.Log.Warn("model version could not be closed", "model", v.contract.Name, "version", v.version, "device", d.Device, "error", err)
	}
	return err == nil
}

func (d *Device) close(v *loadedVersion) error {
	d.Metrics.dropModel(v.contract, d.Device)
	if err := v.session.Close(); err != nil {
		return fmt.Errorf("inference: closing %s %s: %w", v.contract.Name, v.version, err)
	}
	return nil
}
