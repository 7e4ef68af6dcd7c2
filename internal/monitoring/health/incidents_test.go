package health_test

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/backup/archive"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// incident is something that happens to real nodes, in virtual time. They have an archive, get a
// change every minute, and n1 leads at first.
type incident struct {
	name         string
	section      string // of docs/operating/troubleshooting.md
	nodes        int    // 0 means 3
	onFiles      bool   // instead of simulated disks
	configure    func(*server.Config)
	certificates validity // of the peer certificates; the zero value turns TLS off
	begin        func(s *scene)
	minute       func(s *scene) // runs for a minute; nil sleeps
	minutes      int            // 0 means 7, after which most alerts fire

	// findings are the codes that the console shows at the end. No others may appear meanwhile.
	findings []string
	// withAllEndpoints replaces findings for a client that asks every node.
	withAllEndpoints []string
	// alerts are all that ever fire, each with the node that it blames.
	alerts []string
}

func incidents() []incident {
	n3IsDown := func(i incident) incident {
		i.findings, i.alerts = []string{"member_unreachable"}, []string{"TallyNodeDown n3"}
		return i
	}
	const mebibyte = 1 << 20
	const day = 24 * time.Hour
	var downloads atomic.Int64
	var archiveAway atomic.Bool
	return []incident{
		{name: "a busy cluster", minute: func(s *scene) { s.surges(2, 500, "5s") }},
		{name: "a short surge", section: "Requests are refused", begin: func(s *scene) { s.overload(1) }},
		{
			name: "a long backup interval", minutes: 12,
			configure: func(c *server.Config) { c.BackupInterval = time.Hour },
		},
		{name: "one clock is 8 hours behind, and its node restarts", begin: func(s *scene) { s.restartWithClock(-8*time.Hour, "n3") }, alerts: []string{"TallyClockWrong n3"}},
		{
			name: "a single server's clock was 8 hours ahead", nodes: 1,
			begin:    func(s *scene) { s.restartWithClock(8*time.Hour, "n1"); s.restartWithClock(0, "n1") },
			findings: []string{"log_time_ahead"}, alerts: []string{"TallyLogTimeAhead"},
		},
		{name: "a new location of the archive", begin: func(s *scene) {
			moved := s.t.TempDir()
			for _, id := range []string{"n2", "n3", "n1"} {
				n := s.Node(id)
				n.Configure(func(c *server.Config) { c.BackupTo = moved })
				s.must(n.Close())
				n.Start()
				s.WaitAgree()
				time.Sleep(3 * time.Second)
			}
		}},
		{
			name: "the archive is away", minutes: 8,
			configure: func(c *server.Config) {
				c.Between.Archive = func(store archive.Store) archive.Store { return absentStore{store, &archiveAway} }
			},
			begin:    func(*scene) { archiveAway.Store(true) },
			findings: []string{"archive_behind", "archive_failing"}, alerts: []string{"TallyArchiveBehind"},
		},
		{
			name: "one download breaks",
			configure: func(c *server.Config) {
				c.BackupKeep = 7 * time.Minute // the leader reads its uploads back every minute
				c.Between.Archive = func(store archive.Store) archive.Store { return brokenOnceStore{store, &downloads} }
			},
			begin: func(s *scene) {
				time.Sleep(time.Minute)
				s.WaitFor("a download", func() bool { return downloads.Load() > 0 })
			},
		},
		{name: "a short-lived certificate has 20 days left", certificates: validity{70 * day, 20 * day}, minutes: 1},
		{
			name: "a certificate has 30 days left", section: "Credentials expire or differ", nodes: 1, minutes: 17,
			certificates: validity{700 * day, 30*day + time.Minute},
			findings:     []string{"certificate_expires"}, alerts: []string{"TallyCertificateExpires n1"},
		},
		{
			name: "the certificates have expired", section: "Credentials expire or differ", minutes: 17,
			certificates: validity{time.Minute, time.Minute},
			findings:     slices.Repeat([]string{"certificate_expired"}, 3),
			alerts:       []string{"TallyCertificateExpires n1", "TallyCertificateExpires n2", "TallyCertificateExpires n3"},
		},
		{
			name: "two nodes have another secret", section: "Credentials expire or differ", minutes: 1,
			begin:            func(s *scene) { s.requireUnknownSecret("n2", "n3") },
			withAllEndpoints: []string{"endpoint_refuses", "endpoint_refuses"},
		},
		{
			name: "the leader keeps crashing", section: "The leader dies", minutes: 9,
			minute:   func(s *scene) { s.crashLeader() },
			findings: slices.Repeat([]string{"member_restarts"}, 3),
			alerts:   []string{"TallyNodeRestarts n1", "TallyNodeRestarts n2", "TallyNodeRestarts n3"},
		},
		{name: "planned transfers", minutes: 2, begin: func(s *scene) { s.transferAround() }},
		{
			name: "the network stalls", section: "Elections repeat", minutes: 2,
			begin: func(s *scene) {
				for range 3 {
					s.stallLeader()
				}
			},
			findings: []string{"repeated_elections"}, alerts: []string{"TallyLeaderChanges"},
		},
		{
			name: "a follower gets the log late", section: "A node was away", minutes: 6,
			begin: func(s *scene) {
				s.Node("n3").Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 1500 * time.Millisecond})
			},
			minute:   func(s *scene) { s.readFromN3() },
			findings: []string{"member_behind", "disk_slow"}, alerts: []string{"TallyOverloaded n3", "TallyLagRefusesReads n3"},
		},
		{
			name: "the leader's disk is slow", section: "A node is slow", minutes: 1,
			begin:    func(s *scene) { s.Node("n1").Disk().SetSyncTime(100 * time.Millisecond) },
			minute:   func(s *scene) { s.countFor(time.Minute) },
			findings: []string{"disk_slow"},
		},
		{
			name: "a replacement is left half done", minutes: 32,
			begin: func(s *scene) {
				s.Node("n3").Crash()
				s.WaitFor("the removal", func() bool { return s.Node("n1").RemoveMember("n3").OK() })
			},
			findings: []string{"two_voters", "unknown_address"}, alerts: []string{"TallyNodeDown n3", "TallyTwoVoters"},
		},
		{
			name: "the leader dies", section: "A node is down or paused",
			begin:    func(s *scene) { s.Node("n1").Crash() },
			findings: []string{"member_unreachable"}, alerts: []string{"TallyNodeDown n1"},
		},
		{
			name: "two nodes die", section: "There is no quorum",
			begin:    func(s *scene) { s.Node("n2").Crash(); s.Node("n3").Crash() },
			findings: []string{"no_quorum"},
			alerts:   []string{"TallyNoLeader", "TallyNodeDown n2", "TallyNodeDown n3", "TallyNodeNotReady n1"},
		},
		{
			name: "a follower is cut off", section: "A node is cut off", minutes: 8,
			begin:    func(s *scene) { s.Isolate(s.Node("n3")) },
			findings: []string{"member_unreachable"}, withAllEndpoints: []string{"member_cut_off"},
			alerts: []string{"TallyMemberUnreachable n3", "TallyNodeNotReady n3"},
		},
		{
			name: "the leader is cut off", section: "A node is cut off", minutes: 8,
			begin:    func(s *scene) { s.Isolate(s.Node("n1")) },
			findings: []string{"member_unreachable"}, withAllEndpoints: []string{"member_cut_off"},
			alerts: []string{"TallyMemberUnreachable n1", "TallyNodeNotReady n1"},
		},
		{name: "a node returns", section: "A node was away", begin: func(s *scene) {
			s.Node("n3").Crash()
			s.increase(100)
			time.Sleep(30 * time.Second)
			s.Node("n3").Start()
		}},
		n3IsDown(incident{name: "a disk fails", section: "A disk fails or hangs", begin: func(s *scene) {
			s.Node("n3").Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Err: errors.New("input/output error")})
			s.increase(1)
			s.wantExit("n3")
		}}),
		n3IsDown(incident{name: "a disk hangs", section: "A disk fails or hangs", begin: func(s *scene) {
			s.Node("n3").Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Hang: true})
			s.increase(1)
			s.wantExit("n3")
		}}),
		{
			name: "a bit flips", section: "A disk corrupts data", onFiles: true,
			begin:    func(s *scene) { s.flipBit("n3") },
			findings: []string{"disk_repaired"}, alerts: []string{"TallyDiskCorruptsData n3"},
		},
		{
			name: "a file is deleted", section: "A disk corrupts data", onFiles: true, minutes: 12,
			begin:    func(s *scene) { s.must(os.Remove(filepath.Join(s.dataDir, "n3", "node.json"))) },
			findings: []string{"disk_corrupt"}, alerts: []string{"TallyDataStaysCorrupt n3"},
		},
		{
			name: "one disk is full", section: "A disk fills up",
			begin:    func(s *scene) { s.Node("n1").Disk().SetFreeBytes(mebibyte) },
			findings: []string{"disk_nearly_full"}, alerts: []string{"TallyDiskNearlyFull n1"},
		},
		{
			name: "two disks are full", section: "A disk fills up",
			begin: func(s *scene) {
				s.Node("n2").Disk().SetFreeBytes(mebibyte)
				s.Node("n3").Disk().SetFreeBytes(mebibyte)
			},
			findings: []string{"disk_full"}, alerts: []string{"TallyDiskNearlyFull n2", "TallyDiskNearlyFull n3"},
		},
		{name: "the power fails during a write", section: "A node has dropped an unfinished write", begin: func(s *scene) {
			n := s.Node("n3")
			calls := n.Disk().Calls(storage.OpStoreLogs)
			n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Torn: true, Hang: true, Times: 1})
			s.increase(1)
			s.WaitFor("the write", func() bool { return n.Disk().Calls(storage.OpStoreLogs) > calls })
			n.Restart()
		}},
		n3IsDown(incident{name: "a node returns empty", section: "A node has lost its disk", begin: func(s *scene) {
			s.Node("n3").Wipe()
			s.Node("n3").Start()
			s.wantExit("n3")
		}}),
		{
			name: "a node returns empty and alone", section: "A node has lost its disk",
			begin: func(s *scene) {
				n := s.Node("n3")
				n.Wipe()
				n.Configure(func(c *server.Config) { c.InitialCluster, c.BackupTo = nil, "" })
				n.Start()
			},
			findings: []string{"different_clusters", "member_unreachable"},
			alerts:   []string{"TallyMemberUnreachable n3", "TallyNoLeader"}, // which counts two
		},
		{
			name: "a list of peers is wrong", section: "Nodes disagree about the cluster", minutes: 32,
			configure: func(c *server.Config) { c.InitialCluster, c.Peers = nil, []string{"n1:9101", "n2:9101", "n3:9101"} },
			begin: func(s *scene) {
				s.Node("n3").Configure(func(c *server.Config) { c.Peers = []string{"n1:9101", "n22:9101", "n3:9101"} })
				s.Node("n3").Restart()
			},
			findings: []string{"peers_differ"}, alerts: []string{"TallyPeersDiffer"},
		},
		n3IsDown(incident{name: "a node returns with an old copy", section: "A node has old data", begin: func(s *scene) {
			n := s.Node("n3")
			old := n.Disk().Copy()
			s.increase(100)
			time.Sleep(10 * time.Second) // the others record its progress
			n.PutBack(old)
			n.Start()
			s.wantExit("n3")
		}}),
		{
			name: "the state is full", section: "There are too many counters",
			configure: func(c *server.Config) { c.StateBytesMax = mebibyte },
			begin:     func(s *scene) { s.fillState() },
			findings:  []string{"state_full"}, alerts: []string{"TallyStateNearlyFull"},
		},
		{
			name: "a crowd stays", section: "Requests are refused", minutes: 6,
			minute:   func(s *scene) { s.overload(6) },
			findings: []string{"overloaded"}, alerts: []string{"TallyOverloaded n1"},
		},
		{
			name: "a million keys arrive", section: "Idempotency keys are forgotten early", nodes: 1, minutes: 2,
			configure: func(c *server.Config) { c.BackupTo, c.HighestLevel = "", 8 }, // from level 9 on, it takes several million
			begin:     func(s *scene) { s.fillIdempotencyTable() },
			findings:  []string{"keys_forgotten"}, alerts: []string{"TallyKeysForgotten"},
		},
		{
			name: "descriptors run out for a moment", section: "A process runs out of file descriptors",
			configure: func(c *server.Config) { c.SnapshotInterval, c.SnapshotThreshold = time.Second, 20 },
			begin: func(s *scene) {
				disk := s.Node("n3").Disk()
				calls := disk.Calls(storage.OpCreateSnapshot)
				disk.Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: syscall.EMFILE, Times: 3})
				s.WaitFor("a fourth attempt", func() bool {
					s.increase(1)
					return disk.Calls(storage.OpCreateSnapshot) > calls+3
				})
			},
		},
	}
}

func TestEverySectionHasAnIncident(t *testing.T) {
	// These sections are lists that lead to the other sections.
	exempt := []string{"What do you see?", "Findings", "Why a node exits"}
	page, err := os.ReadFile("../../../docs/operating/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`(?m)^## (.+)$`).FindAllStringSubmatch(string(page), -1) {
		tested := slices.ContainsFunc(incidents(), func(i incident) bool { return i.section == heading[1] })
		if !tested && !slices.Contains(exempt, heading[1]) {
			t.Errorf("no incident tests %q of troubleshooting.md", heading[1])
		}
	}
}

func TestIncidents(t *testing.T) {
	need.Program(t, "promtool")
	for _, i := range incidents() {
		t.Run(i.name, func(t *testing.T) {
			t.Parallel()
			s := &scene{incident: i, metrics: newScraper(t), archiveDir: t.TempDir(), dataDir: t.TempDir()}
			clustertest.Run(t, clustertest.Options{Nodes: i.nodes, Stopped: true}, s.play)
			s.metrics.wantAlerts(t, i.alerts)
		})
	}
}

func (s *scene) play(t *testing.T, c *clustertest.Cluster) {
	s.t, s.Cluster = t, c
	if s.certificates != (validity{}) {
		s.certify()
	}
	for _, n := range c.Nodes() {
		n.Configure(s.configureNode)
		n.Start()
	}
	c.WaitAgree()
	s.makeLeader(c.Node("n1"))
	s.increase(10)
	time.Sleep(20 * time.Second)
	if console, client := s.judge(); len(console)+len(client) > 0 {
		t.Fatalf("before the incident: %+v, %+v", console, client)
	}
	s.metrics.scrape(c)

	if s.begin != nil {
		s.begin(s)
	}
	var console, client []counter.Finding
	for minute := range cmp.Or(s.minutes, 7) {
		s.asked().Increase("traffic", "n", 1) // some incidents refuse it
		if s.minute != nil {
			s.minute(s)
		} else {
			time.Sleep(time.Minute)
		}
		s.metrics.scrape(c)
		console, client = s.judge()
		for _, finding := range console {
			if !slices.Contains(s.findings, finding.Code) {
				t.Fatalf("after %d minutes: %+v", minute+1, finding)
			}
		}
	}
	wantCodes(t, console, s.findings...)
	if s.withAllEndpoints != nil {
		wantCodes(t, client, s.withAllEndpoints...)
	} else {
		wantCodes(t, client, s.findings...)
	}
}
