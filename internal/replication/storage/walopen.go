package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// unfinishedSuffix ends the name of a file with the remains of an unfinished write.
const unfinishedSuffix = ".unfinished"

// openWAL opens the log in a directory, or creates it. It verifies every batch. It deletes corrupt
// entries, and all before them, if they are not after the index that covered returns. If it finds
// other corruption, it changes no data.
func openWAL(dir string, segmentBytes int, covered func() uint64, logger hclog.Logger) (_ *walLog, err error) {
	if err := makeDir(dir); err != nil {
		return nil, err
	}
	l := &walLog{dir: dir, segmentBytes: segmentBytes, listsLater: func() bool { return false }}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	var created bool
	if l.walList, created, err = openWALList(dir); err != nil {
		return nil, err
	}
	if created {
		err = l.beginSegment(1, nil)
	} else {
		err = l.resume(covered, logger)
	}
	if err != nil {
		return nil, err
	}
	if l.mark, err = openWALMark(dir); err != nil {
		return nil, err
	}
	if err := errors.Join(l.mark.set(l.tail()), syncPath(dir)); err != nil {
		return nil, err
	}
	return l, nil
}

// resume reads an existing log, and completes or undoes what a crash has interrupted.
func (l *walLog) resume(covered func() uint64, logger hclog.Logger) error {
	list, err := l.load()
	if err != nil {
		return err
	}
	mark, err := readWALMark(l.dir)
	if err != nil {
		return err
	}
	written, unlisted, err := l.unlistedSegments(list)
	if err != nil {
		return err
	}
	for _, info := range written {
		if info.ID != list.NextSegmentID || info.BaseIndex <= list.Segments[len(list.Segments)-1].MinIndex {
			return damaged("the list of segments lacks %s", info.name())
		}
		list.add(info)
	}
	var data []byte
	if l.segments, data, err = readSegments(l.dir, list, mark); err != nil {
		return err
	}
	tail := l.tail()
	if mark.id > tail.ID {
		return damaged("the list of segments ends with the ID %x, but %x has been written", tail.ID, mark.id)
	}
	obsolete, err := l.checkCorruption(covered, logger)
	if err != nil {
		return err
	}

	// No entry is lost, so the log may be changed. The list and the entries after the mark may be only
	// in the kernel's cache. A sync is not enough: after one has failed, Linux takes them for written.
	if l.file, err = l.openTail(tail); err != nil {
		return err
	}
	spare := filepath.Join(l.dir, walSpareFile)
	if info, err := os.Stat(spare); err == nil && info.Size() > 0 { // an unfinished write without a header
		if err := os.Remove(spare); err != nil {
			return err
		}
	}
	var unsealed *os.File
	if len(written) > 0 {
		if unsealed, err = l.openTail(l.segments[len(l.segments)-2]); err != nil {
			return err
		}
	}
	if err := l.list(slices.Clone(l.segments), unsealed, unlisted); err != nil {
		return err
	}
	if unfinished := trimZeros(data[tail.end:]); len(unfinished) > 0 {
		if err := l.dropUnfinished(unfinished, logger); err != nil {
			return err
		}
	}
	synced := mark.in(tail.segmentInfo)
	if err := writeBatch(l.file, data[synced:tail.end], synced); err != nil {
		return err
	}
	return l.DeleteRange(1, obsolete)
}

// unlistedSegments returns the files that a crash has left, in the order of their IDs. written are new
// segments with data; see beginSegment. The others are deleted or empty.
func (l *walLog) unlistedSegments(list segmentList) (written []segmentInfo, others []segment, err error) {
	if err := l.nameSpare(); err != nil {
		return nil, nil, err
	}
	files, err := os.ReadDir(l.dir)
	if err != nil {
		return nil, nil, err
	}
	for _, file := range files {
		var base, id uint64
		_, err := fmt.Sscanf(file.Name(), segmentNameFormat, &base, &id)
		info := l.newSegment(base, id)
		if err != nil || info.name() != file.Name() ||
			slices.ContainsFunc(list.Segments, func(listed segmentInfo) bool { return listed.ID == id }) {
			continue
		}
		if id >= list.NextSegmentID {
			data, err := os.ReadFile(filepath.Join(l.dir, info.name()))
			if err != nil {
				return nil, nil, err
			}
			if !allZero(data) {
				written = append(written, info)
				continue
			}
		}
		others = append(others, segment{segmentInfo: info})
	}
	slices.SortFunc(written, func(a, b segmentInfo) int { return cmp.Compare(a.ID, b.ID) })
	return written, others, nil
}

// nameSpare repeats the renaming of the spare file, if a power cut has undone it.
func (l *walLog) nameSpare() error {
	path := filepath.Join(l.dir, walSpareFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || len(data) < segmentHeaderBytes || binary.LittleEndian.Uint64(data) != segmentMagic {
		return err
	}
	info := segmentInfo{BaseIndex: binary.LittleEndian.Uint64(data[8:]), ID: binary.LittleEndian.Uint64(data[16:])}
	if found, err := exists(filepath.Join(l.dir, info.name())); err != nil || found {
		return err
	}
	return os.Rename(path, filepath.Join(l.dir, info.name()))
}

// readSegments verifies the segments in list. It also returns the content of the last one.
func readSegments(dir string, list segmentList, mark walPosition) (segments []segment, data []byte, err error) {
	for _, info := range list.Segments {
		data, err = readFileInto(data, filepath.Join(dir, info.name()))
		missing := errors.Is(err, fs.ErrNotExist)
		if err != nil && !missing {
			return nil, nil, err
		}
		if synced := mark.in(info); synced > len(data) {
			data = append(data, make([]byte, synced-len(data))...)
		}
		s := scanSegment(info, data, mark.in(info))
		// Release 0.9.0, whose lists have no checksum, lists a segment before it creates the file.
		if missing && info.MaxIndex == 0 && list.Checksum != nil {
			s.lose(unknownIndex)
		}
		segments = append(segments, s)
	}
	return segments, data, nil
}

// readFileInto is like os.ReadFile, but uses the memory of buffer.
func readFileInto(buffer []byte, path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	buffer = slices.Grow(buffer[:0], int(info.Size()))[:info.Size()]
	_, err = io.ReadFull(file, buffer)
	return buffer, err
}

// dropUnfinished overwrites the remains of an unfinished write with zeros, so that they cannot mix
// with later batches. It first copies them to a file, because they might be a damaged batch whose
// mark was lost.
func (l *walLog) dropUnfinished(remains []byte, logger hclog.Logger) error {
	tail := l.tail()
	name := fmt.Sprintf("%s.%d-%08x%s", tail.name(), tail.end, castagnoli(remains), unfinishedSuffix)
	_ = os.Remove(filepath.Join(l.dir, walSpareFile)) // makes room on a full disk
	if err := errors.Join(writeSynced(filepath.Join(l.dir, name), remains), syncPath(l.dir)); err != nil {
		return err
	}
	logger.Warn("dropped an unfinished write at the end of the log; this is normal after a crash, but it could also be an acknowledged write that the disk has corrupted, so a copy is kept", "index", tail.next(), "bytes", len(remains), "copy", filepath.Join(l.dir, name))
	defer l.reserveSpare()
	_, err := l.file.WriteAt(make([]byte, len(remains)), int64(tail.end))
	return errors.Join(err, l.createSpare())
}
