package cluster_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// pods are five machines, of which the first few run with one list of peers, as in a StatefulSet.
type pods struct {
	*clustertest.Cluster
	t                *testing.T
	all              []*clustertest.Node
	replicas, voters int // for the next start of a pod
}

func podAddr(i int) string { return fmt.Sprintf("n%d:9101", i+1) }

// withPods runs a scenario with pods that have not started.
func withPods(t *testing.T, replicas int, scenario func(p *pods)) {
	t.Helper()
	clustertest.Run(t, clustertest.Options{Nodes: 5, Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		p := &pods{Cluster: c, t: t, all: c.Nodes(), replicas: replicas}
		p.configure(func(_ int, config *server.Config) {
			config.InitialCluster, config.Voters, config.AppendEntriesMax = nil, p.voters, 16
			config.CommitTimeout = 100 * time.Millisecond
			for i := range p.replicas {
				config.Peers = append(config.Peers, podAddr(i))
			}
		})
		scenario(p)
	})
}

// withRunningPods runs a scenario with a cluster whose counter is 7.
func withRunningPods(t *testing.T, replicas int, scenario func(p *pods)) {
	t.Helper()
	withPods(t, replicas, func(p *pods) {
		p.start(p.all[:replicas]...)
		p.wantMembers(replicas, replicas)
		mustIncrease(p.t, p.WaitLeader(), 7)
		scenario(p)
	})
}

func (p *pods) configure(change func(i int, config *server.Config)) {
	for i, n := range p.all {
		n.Configure(func(config *server.Config) { change(i, config) })
	}
}

func (p *pods) start(nodes ...*clustertest.Node) {
	for _, n := range nodes {
		n.Start()
	}
}

func (p *pods) crash(nodes ...*clustertest.Node) {
	for _, n := range nodes {
		n.Crash()
	}
}

func (p *pods) wipe(nodes ...*clustertest.Node) {
	for _, n := range nodes {
		n.Wipe()
	}
}

func (p *pods) waitReady(nodes ...*clustertest.Node) {
	p.t.Helper()
	for _, n := range nodes {
		p.WaitFor(n.ID+" to be ready", func() bool { return n.Running() && n.Process().Cluster().IsReady() })
	}
}

// roll restarts the pods from the last to the first. Each waits until the one before is ready.
func (p *pods) roll(nodes ...*clustertest.Node) {
	p.t.Helper()
	for _, n := range slices.Backward(nodes) {
		n.Restart()
		p.waitReady(n)
	}
}

// ids returns the IDs of the members and of the voters, as the leader has them.
func (p *pods) ids() (members, voters []string) {
	for _, m := range p.WaitLeader().Status().Members {
		if members = append(members, m.ID); m.Voter {
			voters = append(voters, m.ID)
		}
	}
	return members, voters
}

// wantMembers waits until the first pods are the only members, and the first of those the voters.
func (p *pods) wantMembers(members, voters int) []string {
	p.t.Helper()
	p.waitReady(p.all[:members]...)
	var want []string
	for _, n := range p.all[:members] {
		want = append(want, n.MemberID())
	}
	p.WaitFor(fmt.Sprintf("the members %v with %d voters", want, voters), func() bool {
		time.Sleep(200 * time.Millisecond)
		all, voting := p.ids()
		return slices.Equal(all, want) && slices.Equal(voting, want[:voters])
	})
	return want
}

func (p *pods) wantCount(want int64) {
	p.t.Helper()
	p.WaitAgree()
	if reply := p.WaitLeader().Read(group); reply.Counters[key] != want {
		p.t.Errorf("the counter is %v, want %d", reply, want)
	}
}

func (p *pods) waitSays(n *clustertest.Node, check, text string) {
	p.t.Helper()
	p.WaitFor(fmt.Sprintf("%s to say %q", n.ID, text), func() bool {
		ok, detail := n.Ready(check)
		return !ok && strings.Contains(detail, text)
	})
}

func (p *pods) wantNoCluster(nodes ...*clustertest.Node) {
	p.t.Helper()
	time.Sleep(5 * time.Second)
	for _, n := range nodes {
		if id := n.Process().Cluster().ID(); id != "" {
			p.t.Errorf("%s is in cluster %s", n.ID, id)
		}
	}
}

func TestPeersFoundOnlyIfAllAreEmptyAndAgree(t *testing.T) {
	withPods(t, 4, func(p *pods) {
		p.voters = 3
		p.start(p.all[:3]...)
		p.waitSays(p.all[0], "member", "waiting for the peer at n4:9101")
		p.wantNoCluster(p.all[:3]...)
		p.voters = 1
		p.all[3].Start()
		p.waitSays(p.all[0], "member", "has --voters 1, but")
		p.wantNoCluster(p.all[:4]...)
		p.voters = 3
		p.all[3].Restart()
		for _, id := range p.wantMembers(4, 3) {
			if !regexp.MustCompile(`^n\d-[0-9a-f]{8}$`).MatchString(id) {
				p.t.Errorf("the ID %s is not a name with a random suffix", id)
			}
		}
	})
}

func TestPeersStayMembersWhileTheyAreDown(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		before := p.wantMembers(3, 3)
		p.roll(p.all[:3]...)
		p.all[0].Crash()
		time.Sleep(20 * time.Second)
		if _, voters := p.ids(); !slices.Equal(voters, before) {
			p.t.Errorf("the voters are %v, want %v", voters, before)
		}
		p.all[0].Start()
		if after := p.wantMembers(3, 3); !slices.Equal(after, before) {
			p.t.Errorf("the members are %v, want %v", after, before)
		}
	})
}

func TestEmptyPeerReplacesTheMemberAtItsAddress(t *testing.T) {
	withRunningPods(t, 3, func(p *pods) {
		first := p.all[0]
		old, disk := first.MemberID(), first.Disk()
		first.Wipe()
		first.Start()
		p.Isolate(first)
		p.wantNoCluster(first)
		p.Heal()
		if slices.Contains(p.wantMembers(3, 3), old) {
			p.t.Errorf("%s votes with an empty disk", old)
		}
		p.wantCount(7)

		first.PutBack(disk)
		first.Start()
		p.waitSays(first, "member", old+" was removed")
	})
}

func TestTwoOfFivePeersAreReplacedAtOnce(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 5, func(p *pods) {
		p.wipe(p.all[:2]...)
		p.start(p.all[:2]...)
		p.wantMembers(5, 5)
		p.wantCount(7)
	})
}

func TestReplacementWaitsForAMajorityOfTheOthers(t *testing.T) {
	withRunningPods(t, 3, func(p *pods) {
		p.all[1].Crash()
		p.all[0].Wipe()
		p.all[0].Start()
		p.wantNoCluster(p.all[0])
		if _, detail := p.all[2].Ready("leader"); strings.Contains(detail, "recover") {
			p.t.Errorf("two of three disks are intact, but: %s", detail)
		}
		p.all[1].Start()
		p.wantMembers(3, 3)
		p.wantCount(7)
	})
}

func TestPeersThatLostAMajorityPointToRecover(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		p.WaitAgree()
		p.wipe(p.all[:2]...)
		p.start(p.all[:2]...)
		for _, n := range p.all[:3] {
			p.waitSays(n, "leader", "stop all nodes and recover "+p.all[2].MemberID())
		}
		if got := p.all[2].Status().NotReady; !strings.Contains(got, `"tally recover --data-dir /data/`+p.all[2].ID+" --replace=") {
			p.t.Errorf("the survivor offers no complete command: %s", got)
		}
		p.wantNoCluster(p.all[:2]...)
		p.all[2].Recover()
		p.all[2].Start()
		p.wantMembers(3, 3)
		p.wantCount(7)
	})
}

func TestPeersScale(t *testing.T) {
	need.Slow(t)
	for _, keep := range []bool{true, false} {
		for _, deleteFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("keep volumes %t, delete first %t", keep, deleteFirst), func(t *testing.T) {
				withRunningPods(t, 3, func(p *pods) { scale(p, keep, deleteFirst) })
			})
		}
	}
}

func scale(p *pods, keep, deleteFirst bool) {
	low, high := p.all[:3], p.all[3:]
	grow := func() []string {
		p.replicas = 5
		p.start(high...)
		p.waitReady(high...)
		p.roll(low...)
		return p.wantMembers(5, 5)
	}
	before := grow()

	p.replicas = 3
	if deleteFirst {
		p.crash(high...)
		p.roll(low[2])
		// The first pod that knows the new list is ready only when the next may stop.
		low[1].Crash()
		mustIncrease(p.t, p.WaitLeader(), 1)
		p.roll(low[:2]...)
	} else {
		p.roll(low...)
		p.wantMembers(5, 5)
		p.crash(high...)
		mustIncrease(p.t, p.WaitLeader(), 1)
	}
	p.wantMembers(3, 3)

	if !keep {
		p.wipe(high...)
	}
	if after := grow(); slices.Equal(after, before) != keep {
		p.t.Errorf("the members were %v, and are %v", before, after)
	}
	p.wantCount(8)
}

func TestOlderListRemovesNoNewcomer(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		p.replicas = 5
		p.start(p.all[3:]...)
		before := p.wantMembers(5, 5)
		p.crash(p.all[3:]...)
		time.Sleep(15 * time.Second)
		if members, _ := p.ids(); !slices.Equal(members, before) {
			p.t.Errorf("the members are %v, want %v", members, before)
		}
		p.start(p.all[3:]...)
		p.wantMembers(5, 5)
	})
}

func TestRetiredPeerWithOlderDataIsRefused(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 4, func(p *pods) {
		last := p.all[3]
		earlier := last.Disk().Copy()
		p.roll(last)
		time.Sleep(10 * time.Second) // until the others have saved their records of it
		last.PutBack(earlier)
		p.replicas = 3
		p.roll(p.all[:3]...)
		p.wantMembers(3, 3)
		p.replicas = 4
		last.Start()
		if err := last.WaitFailure(); !strings.Contains(err.Error(), "outdated") {
			p.t.Errorf("it ended with: %v", err)
		}
		p.wantMembers(3, 3)
	})
}

func TestEmptyPeerRemovesNobodyAtTheLimitOfMembers(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		before, leader := p.wantMembers(3, 3), p.WaitLeader()
		for i := range fsm.MembersMax - len(before) {
			if err := leader.Process().Cluster().RecordRemoved(fmt.Sprint("old", i)); err != nil {
				p.t.Fatal(err)
			}
		}
		n := p.Others(leader)[0]
		n.Wipe()
		n.Start()
		time.Sleep(5 * time.Second) // the leader calls the former member meanwhile
		p.waitSays(n, "member", "has had 1000 members")
		if members, _ := p.ids(); !slices.Equal(members, before) {
			p.t.Errorf("the members are %v, want %v", members, before)
		}
	})
}

func TestPeersChangeTheNumberOfVoters(t *testing.T) {
	withRunningPods(t, 3, func(p *pods) {
		for _, p.voters = range []int{1, 3} {
			p.roll(p.all[:3]...)
			p.wantMembers(3, p.voters)
		}
		p.wantCount(7)
	})
}

func TestMembersKeepTheirIDsWhenTheyGetPeers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		p := &pods{Cluster: c, t: t, all: c.Nodes()}
		p.configure(func(_ int, config *server.Config) {
			config.InitialCluster, config.Peers = nil, []string{podAddr(0), podAddr(1), podAddr(2)}
		})
		p.roll(p.all...)
		if ids := p.wantMembers(3, 3); !slices.Equal(ids, []string{"n1", "n2", "n3"}) {
			t.Errorf("the members are %v", ids)
		}
		p.all[0].Wipe()
		p.all[0].Start()
		p.wantMembers(3, 3)
	})
}

func TestPeersBeginWithABackup(t *testing.T) {
	need.Slow(t)
	file := filepath.Join(t.TempDir(), "backup")
	var backup []byte
	withRunningPods(t, 1, func(p *pods) { backup = p.all[0].Do(http.MethodGet, "/v1/backup", "").Body })
	write := func(data []byte) {
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Error(err)
		}
	}
	withPods(t, 3, func(p *pods) {
		p.configure(func(_ int, config *server.Config) { config.RestoreFrom = file })
		first := p.all[0]
		write(backup[:len(backup)/2])
		p.start(p.all[:3]...)
		if err := first.WaitFailure(); !strings.Contains(err.Error(), "--restore-from") {
			p.t.Errorf("with half a backup, it ended with: %v", err)
		}
		p.wantNoCluster(p.all[1:3]...)

		write(backup)
		first.Start()
		p.wantMembers(3, 3)
		p.wantCount(7)
		mustIncrease(p.t, first, 1)
		p.roll(p.all[:3]...)
		first.Wipe()
		first.Start()
		p.wantMembers(3, 3)
		p.wantCount(8)
	})
}

func TestCertificatesOfPeers(t *testing.T) {
	withPods(t, 3, func(p *pods) {
		dir := p.t.TempDir()
		authority, err := certs.OpenAuthority(dir)
		if err != nil {
			p.t.Fatal(err)
		}
		for file, name := range map[string]string{"name": "n1", "host": "n2.tally.svc", "wildcard": "*.tally.svc", "foreign": "*.other.svc"} {
			if err := authority.Issue(file, []string{name}); err != nil {
				p.t.Fatal(err)
			}
		}
		files := []string{"name", "host", "wildcard", "foreign"}
		peers := []string{"n1.tally.svc:9101", "n2.tally.svc:9101", "n3.tally.svc:9101"}
		p.configure(func(i int, config *server.Config) {
			config.Peers, config.PeerAddr = peers, peers[i]
			config.PeerTLSCA, config.PeerTLSCert, config.PeerTLSKey = certs.CAFile(dir), certs.CertFile(dir, files[i]), certs.KeyFile(dir, files[i])
		})
		p.start(p.all[:3]...)
		p.wantMembers(3, 3)

		peers = append(slices.Clone(peers), "n4.other.svc:9101")
		p.all[3].Start()
		p.waitSays(p.all[3], "member", "give it a certificate with n4 or n4.tally.svc")
		p.all[3].Crash()

		p.all[0].Crash()
		files[0] = "host"
		if err := p.all[0].TryStart(); err == nil || !strings.Contains(err.Error(), "n1 or n1.tally.svc") {
			p.t.Errorf("a start with the certificate of another pod: %v", err)
		}
	})
}

func TestNoVoteWhileTheDisplacedMemberVotes(t *testing.T) {
	need.Slow(t)
	small := func(config *server.Config) { config.AppendEntriesMax = 16 }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		p := &pods{Cluster: c, t: t}
		n := c.Node("n3")
		n.Wipe()
		n.Configure(func(config *server.Config) {
			config.NodeID, config.InitialCluster, config.Join = "n3-b", nil, []string{"n1:9101"}
		})
		n.Start()
		const advice = `run "tally remove n3"`
		for range 2 {
			p.waitSays(n, "member", advice)
			if reply := c.WaitLeader().AddMember("n3-b", "n3:9101"); reply.Code != counter.OutcomeUnknown || !strings.Contains(reply.Detail, advice) {
				t.Errorf("adding it as a voter: %v", reply)
			}
			if _, voters := p.ids(); !slices.Equal(voters, []string{"n1", "n2", "n3"}) {
				t.Fatalf("the voters are %v", voters)
			}
			for _, other := range c.Nodes() { // they forget where n3 was
				other.Restart()
			}
		}
		if reply := c.WaitLeader().RemoveMember("n3"); !reply.OK() {
			t.Fatal(reply)
		}
		c.WaitFor("its vote", func() bool { m, _ := n.Member("n3-b"); return m.Voter })
		p.waitReady(n)
	})
}
