package inference

import (
	"strings"

	"footfall/inference/rollout"
	"footfall/messages/footfallv1"
)

// Models returns every model and version of the registry with its state on this device.
func (d *Device) Models() []*footfallv1.Model { return describe(d.Registry.Models(), d.describe) }

// Models returns every model and version of the registry with its state: serving if any device
// serves it.
func (p *Pool) Models() []*footfallv1.Model {
	if len(p.Devices) == 0 {
		return nil
	}
	instances := p.inService()
	return describe(p.desired.Load().registry.Models(), func(v Version) *footfallv1.ModelVersion { return describeOnDevices(instances, v) })
}

func describe(models []Model, version func(Version) *footfallv1.ModelVersion) []*footfallv1.Model {
	var all []*footfallv1.Model
	for _, m := range models {
		one := &footfallv1.Model{Name: m.Name}
		if m.Err != nil {
			one.Versions = append(one.Versions, &footfallv1.ModelVersion{State: string(rollout.Failed), Error: m.Err.Error()})
		}
		for _, v := range m.Versions {
			one.Versions = append(one.Versions, version(v))
		}
		all = append(all, one)
	}
	return all
}

// describe returns the state of a version on this device.
func (d *Device) describe(v Version) *footfallv1.ModelVersion {
	out := &footfallv1.ModelVersion{Version: v.Name, State: string(rollout.Idle)}
	if v.Contract == nil {
		if v.Err != nil {
			out.State, out.Error = string(rollout.Failed), v.Err.Error()
		}
		return out
	}
	out.Description, out.Evaluation, out.Rows = v.Contract.Description, v.Contract.Evaluation, d.stats.rows(v.Contract).Load()
	if o := &v.Contract.Outputs[0]; o.Kind != SegmentID {
		out.Predicts = o.Name
	}
	set := d.loaded.Load()
	canaries := 0.0 // the share of its canary
	for _, c := range set.challengers {
		switch {
		case c.contract == v.Contract && c.shadow:
			out.State, out.Device = string(rollout.Shadow), d.Device
			return out
		case c.contract == v.Contract:
			out.State, out.Device, out.Traffic = string(rollout.Canary), d.Device, c.share
			return out
		case c.champion.contract == v.Contract && !c.shadow:
			canaries += c.share
		}
	}
	for _, champion := range set.champions {
		if champion.contract == v.Contract {
			out.State, out.Device, out.Traffic = string(rollout.Serving), d.Device, 1-canaries
			return out
		}
	}
	if err := d.failure(v.Contract); err != nil {
		out.State, out.Error = string(rollout.Failed), err.Error()
	}
	return out
}

// describeOnDevices merges the states of a version on several devices.
func describeOnDevices(instances []*instance, v Version) *footfallv1.ModelVersion {
	var out *footfallv1.ModelVersion
	var devices []string
	for _, in := range instances {
		one := in.device.describe(v)
		active := one.GetDevice() != ""
		if active {
			devices = append(devices, in.device.Device)
		}
		if out == nil || active && out.GetDevice() == "" {
			out = one
		}
	}
	if out == nil {
		out = &footfallv1.ModelVersion{Version: v.Name, State: string(rollout.Failed), Error: ErrNoDevice.Error()}
		if v.Err != nil {
			out.Error = v.Err.Error()
		}
	}
	out.Device = strings.Join(devices, ",")
	return out
}
