package archive

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// A copy of a cluster's volumes has the same cluster ID, and so has a cluster whose volumes were
// rolled back. Two rules keep their histories apart:
//
//   - A leader continues a series only if the newest entry there is in its own log.
//   - The file "owner" names the run that writes the series, and is read before each write. A run
//     is a cluster from its start until all of its nodes have stopped. The nodes tell each other its
//     random ID and never store it, so a copy has another one.
//
// The owner also proves that a series is the cluster's own if the log no longer has its newest entry.
const (
	ownerFile     = "owner"
	ownerBytesMax = 256
)

// errTaken means that the series is no longer as this leader has left it.
var errTaken = errors.New("another cluster has taken the series, or files were deleted")

// attach returns the series that this leader writes, and makes its run the owner.
func (w *Writer) attach(ctx context.Context) (s *series, run string, err error) {
	if err := w.catchUp(ctx); err != nil && !w.isStopping() {
		return nil, "", err // a node that is cut off must not take the series from its successor
	}
	var name, owner string
	err = w.retry(ctx, "read the archive", func() (err error) {
		s, owner, err = w.choose(ctx)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	if name, run = s.name, w.progress.ensureRun(); owner == run {
		return s, run, nil
	}
	err = w.retry(ctx, "write to the archive", func() error {
		return w.config.Store.Put(ctx, path.Join(name, ownerFile), strings.NewReader(run))
	})
	if err != nil {
		return nil, "", err
	}
	// The earlier owner may have written until now.
	before := s.head()
	err = w.retry(ctx, "read the archive", func() (err error) {
		s, err = listSeries(ctx, w.config.Store, name)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	if head := s.head(); head != before && w.compare(head) != same {
		return nil, "", errTaken
	}
	return s, run, nil
}

// catchUp waits until this node is known to have every committed entry.
func (w *Writer) catchUp(ctx context.Context) error {
	for {
		err := w.node.CatchUp(ctx)
		switch {
		case !w.node.Leading():
			return errDeposed
		case err == nil || ctx.Err() != nil || w.isStopping():
			return err
		}
		w.pause(ctx, idlePause)
	}
}

// choose returns the series to continue and its owner, or else a new series.
func (w *Writer) choose(ctx context.Context) (_ *series, owner string, err error) {
	files, err := w.config.Store.List(ctx, "")
	if err != nil {
		return nil, "", err
	}
	clusterID, run := w.config.Machine.ClusterID(), w.Run()
	names := slices.DeleteFunc(seriesNames(files), func(name string) bool { return !strings.HasPrefix(name, clusterID) })
	owners, own, number := map[string]string{}, map[string]int{}, 0
	for _, name := range names {
		if owners[name], err = w.readOwner(ctx, name); err != nil {
			return nil, "", err
		}
		if run != "" && owners[name] == run {
			own[name] = 1
		}
		number = max(number, numberOfSeries(name))
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(own[b]-own[a], numberOfSeries(b)-numberOfSeries(a)) })
	compacted := false // the log has lost the end of the likeliest series
	for i, name := range names {
		s, err := listSeries(ctx, w.config.Store, name)
		if err != nil {
			return nil, "", err
		}
		if s.head().last > w.config.Machine.AppliedIndex() {
			// A newer leader may have written this.
			if err := w.catchUp(ctx); err != nil {
				return nil, "", err
			}
		}
		verdict := w.compare(s.head())
		if verdict == same || verdict == unknown && own[name] == 1 {
			return s, owners[name], nil
		}
		if i == 0 {
			compacted = verdict == unknown
		}
	}
	if compacted {
		w.metrics.gaps.Inc()
	}
	s := &series{name: nameOfSeries(clusterID, number+1)}
	if number > 0 {
		w.config.Logger.Warn("beginning a new series, because the log does not continue the earlier ones; the cluster was rolled back or copied, or has run for long without its archive",
			"archive", w.config.Location, "series", s.name)
	}
	return s, "", nil
}

// A verdict says whether a series ends with an entry of this node's history.
type verdict int

const (
	same verdict = iota
	different
	unknown // the log no longer has that entry
)

func (w *Writer) compare(head object) verdict {
	var entry raft.Log
	switch {
	case head.last == 0:
		return same
	case head.last > w.config.Machine.AppliedIndex():
		return different
	case w.config.Log.GetLog(head.last, &entry) != nil:
		return unknown
	case markOf(&entry) != head.mark:
		return different
	}
	return same
}

// readOwner returns the run that owns a series, or "".
func (w *Writer) readOwner(ctx context.Context, series string) (string, error) {
	owner, err := readFile(ctx, w.config.Store, path.Join(series, ownerFile), ownerBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(owner), err
}
