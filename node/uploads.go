package node

import (
	"path/filepath"

	"footfall/internal/uploads"
)

// openUploads sets up the console's imports.
func (n *Node) openUploads() (err error) {
	o := uploads.Options{
		Node: n.cfg.Name, MaxBytes: n.cfg.MaxUpload, Now: n.now, Logger: n.logger,
		Memory: n.split.Upload, Borrow: n.memory.BorrowForChild,
		Reserve: 2 * n.cfg.DiskReserve, // log and store stop at the reserve
	}
	if o.MaxBytes > 0 {
		if err := n.ensureScratch(); err != nil {
			return err
		}
		if o.Dir, err = filepath.Abs(n.scratch.dir); err != nil {
			return err
		}
	}
	n.uploads = uploads.New(o)
	return nil
}
