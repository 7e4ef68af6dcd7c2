//go:build jepsen

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/replication/storage"
	"tally/jepsen-lite/journal"
	"tally/server"
)

// init adds two subcommands, because tally cannot read the data of the test build.
// They call the same functions as tally's commands, and print the new cluster's first revision:
//
//	node recover DIR
//	node restore DIR <BACKUP    deletes the old content of DIR
func init() {
	if len(os.Args) != 3 || os.Args[1] != "recover" && os.Args[1] != "restore" {
		return
	}
	if err := beginCluster(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}

// beginCluster records in the journal which state the new cluster must have, and then creates it.
func beginCluster(command, dir string) error {
	id, logStore, err := storage.Owner(dir)
	if err != nil {
		return err
	}
	j, err := journal.Open(os.Getenv("JEPSEN_JOURNAL"), os.Getpid())
	if err != nil {
		return err
	}
	state := fsm.NewMachine(fsm.Config{})
	machine := j.Observe(state)
	if command == "recover" {
		store, err := storage.Open(storage.Config{
			Dir: dir, NodeID: id, LogStore: logStore, HighestLevel: uint8(fsm.HighestLevel),
			Timeout: time.Minute, Fatal: func(err error) { log.Fatal(err) }, Verify: fsm.VerifyEntry,
		})
		if err != nil {
			return err
		}
		identity, _, err := store.Identity.Load()
		if err := errors.Join(err, applyAll(store, machine), store.Close(), j.NewCluster()); err != nil {
			return err
		}
		// With force, because proxies may listen at the addresses of the lost members.
		recovered, err := server.Recover(context.Background(), dir, server.Purpose{Replace: true, IDs: []string{identity.ClusterID}}, true)
		fmt.Println(recovered.Contents.Index)
		return err
	}
	backup, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	if err := errors.Join(machine.Restore(io.NopCloser(bytes.NewReader(backup))), j.NewCluster(), os.RemoveAll(dir)); err != nil {
		return err
	}
	restored, err := server.Restore(bytes.NewReader(backup), dir, id, logStore, server.Purpose{Replace: true, IDs: []string{state.ClusterID()}})
	fmt.Println(restored.Contents.Index)
	return err
}

// applyAll applies the newest snapshot and all later entries, committed or not. It does not use
// cluster.ReadSurvivor, which is under test.
func applyAll(store *storage.Store, machine raft.FSM) error {
	snapshots, err := store.Snapshots.List()
	if err != nil {
		return err
	}
	var index uint64
	if len(snapshots) > 0 {
		meta, content, err := store.Snapshots.Open(snapshots[0].ID)
		if err != nil {
			return err
		}
		if err := errors.Join(machine.Restore(content), content.Close()); err != nil {
			return err
		}
		index = meta.Index
	}
	last, err := store.Log.LastIndex()
	for index++; err == nil && index <= last; index++ {
		var entry raft.Log
		if err = store.Log.GetLog(index, &entry); err == nil && entry.Type != raft.LogNoop {
			machine.Apply(&entry)
		}
	}
	return err
}
