package imports

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

const (
	// maxImports bounds the list, and maxInfoBytes each entry.
	maxImports   = 1000
	maxInfoBytes = 4 << 10
)

// validID matches the IDs in the list, which are parts of paths and names of documents.
var validID = regexp.MustCompile(`^[A-Za-z0-9_-]{1,128}$`)

func checkInfo(info *footfallv1.ImportInfo) error {
	switch size := info.SizeVT(); {
	case !validID.MatchString(info.GetId()):
		return &messages.FieldError{Field: "id", Reason: `must be 1 to 128 letters, digits, "-" and "_"`}
	case info.GetState() < footfallv1.ImportState_IMPORT_STATE_RUNNING || info.GetState() > footfallv1.ImportState_IMPORT_STATE_UNDONE:
		return &messages.FieldError{Field: "state", Reason: "must be running, done, undoing or undone"}
	case size > maxInfoBytes:
		return &messages.FieldError{Field: "files", Reason: fmt.Sprintf("the description has %d bytes, more than %d: name fewer files", size, maxInfoBytes)}
	}
	if _, err := protojson.Marshal(info); err != nil { // a time out of range, or a text that is not UTF-8
		return &messages.FieldError{Field: "import", Reason: err.Error()}
	}
	return nil
}

// PutImport implements the gRPC service.
func (s *Service) PutImport(ctx context.Context, info *footfallv1.ImportInfo) (*footfallv1.ImportInfo, error) {
	if err := cmp.Or(refuseWriteKey(ctx), checkInfo(info)); err != nil {
		return nil, err
	}
	out, err := s.changeImport(ctx, info.GetId(), func(old *footfallv1.ImportInfo) (*footfallv1.ImportInfo, error) {
		next := proto.CloneOf(info)
		next.Started = cmp.Or(info.GetStarted(), old.GetStarted(), timestamppb.New(s.Now()))
		return next, nil
	})
	if err != nil {
		return nil, err
	}
	return out, s.dropOldest(ctx)
}

// ListImports implements the gRPC service.
func (s *Service) ListImports(ctx context.Context, _ *footfallv1.ListImportsRequest) (*footfallv1.ListImportsResponse, error) {
	if err := refuseWriteKey(ctx); err != nil {
		return nil, err
	}
	list, err := s.readImports(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b *footfallv1.ImportInfo) int {
		return cmp.Or(b.GetStarted().AsTime().Compare(a.GetStarted().AsTime()), strings.Compare(a.GetId(), b.GetId()))
	})
	return &footfallv1.ListImportsResponse{Imports: list}, nil
}

func (s *Service) readImports(ctx context.Context) ([]*footfallv1.ImportInfo, error) {
	documents, err := s.Store.Documents(ctx, messages.ImportDocument)
	if err != nil {
		return nil, err
	}
	list := make([]*footfallv1.ImportInfo, len(documents))
	for i, d := range documents {
		if list[i], err = decodeInfo(d.Name, d.Body); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func decodeInfo(id string, body []byte) (*footfallv1.ImportInfo, error) {
	info := &footfallv1.ImportInfo{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(body, info); err != nil {
		return nil, &messages.CorruptError{What: "description of import " + id, Reason: err.Error()}
	}
	return info, nil
}

// changeImport replaces the description of an import with the result of change, whose argument is nil
// for an unknown import. It calls change again if another writer was faster.
func (s *Service) changeImport(ctx context.Context, id string, change func(*footfallv1.ImportInfo) (*footfallv1.ImportInfo, error)) (*footfallv1.ImportInfo, error) {
	var info *footfallv1.ImportInfo
	err := store.ChangeDocument(ctx, s.Store, messages.ImportDocument, id, func(body []byte) (_ []byte, err error) {
		if info = nil; body != nil {
			if info, err = decodeInfo(id, body); err != nil {
				return nil, err
			}
		}
		if info, err = change(info); err != nil {
			return nil, err
		}
		info.Updated = timestamppb.New(s.Now())
		return protojson.Marshal(info)
	})
	return info, err
}

// dropOldest deletes the imports beyond maxImports that have not changed for the longest time.
func (s *Service) dropOldest(ctx context.Context) error {
	list, err := s.readImports(ctx)
	if err != nil || len(list) <= maxImports {
		return err
	}
	slices.SortStableFunc(list, func(a, b *footfallv1.ImportInfo) int { return b.GetUpdated().AsTime().Compare(a.GetUpdated().AsTime()) })
	for _, info := range list[maxImports:] {
		// "!" sorts before all characters of IDs, so the range has only this one.
		if err := s.Store.DeleteDocuments(ctx, messages.ImportDocument, info.GetId(), info.GetId()+"!"); err != nil {
			return err
		}
	}
	return nil
}
