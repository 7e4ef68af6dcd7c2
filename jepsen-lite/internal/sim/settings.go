package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

// settingKinds returns the faults in which nodes start with a wrong Config.Peers.
func settingKinds() []kind {
	const all = processes | network | clocks | members | leaders | disks
	return []kind{
		{name: "list-typo", affects: all, membersMin: 3, inject: mistypeList},
		{name: "list-foreign", affects: all, membersMin: 3, inject: startStranger},
		{name: "list-outgrown", affects: all, membersMin: 3, inject: returnWithOutgrownList},
	}
}

const (
	// settingRepeats is how often each of these faults comes in a round.
	settingRepeats = 3
	// mistakeTime is long enough for nodes to bootstrap a cluster, to join one, or to take a vote.
	mistakeTime = 6 * time.Second
	// stranger is a machine that is meant for another cluster.
	stranger = "stranger"
	// nowhere is an address at which no machine is.
	nowhere = "typo:9101"
)

// restartWith restarts a node with a mistake in its settings. The next start has the right ones.
func (w *world) restartWith(n *clustertest.Node, mistake func(*server.Config)) {
	n.Crash()
	w.mistakes.Store(n.ID, mistake)
	defer w.mistakes.Delete(n.ID)
	w.start(n)
}

// correct restarts a node with the right settings.
func (w *world) correct(n *clustertest.Node) { w.restartWith(n, func(*server.Config) {}) }

// wantWaiting checks that a node has entered no cluster, and that it names the setting.
func (w *world) wantWaiting(n *clustertest.Node, setting string) (reason string) {
	_, reason = n.Ready("member")
	if process := n.Process(); process == nil || process.Cluster().ID() != "" || !strings.Contains(reason, setting) {
		w.violation("%s should wait outside any cluster because of %s, but says: %s", n.ID, setting, reason)
	}
	return reason
}

// disagreeAtFirst gives one node of a new cluster other settings. No cluster may begin until they are
// corrected.
func (w *world) disagreeAtFirst() {
	random := rand.New(rand.NewPCG(w.plan.Seed, 0x6669727374))
	n, setting := pick(random, w.nodes()...), pick(random, "--peers", "--voters", "--restore-from")
	w.restartWith(n, func(config *server.Config) {
		switch setting {
		case "--peers":
			slices.Reverse(config.Peers)
		case "--voters":
			config.Voters = 1
		default:
			config.RestoreFrom = "backup"
		}
	})
	// On slow disks, the first starts take so long that a node can make its plan before the mistake.
	if !slices.ContainsFunc(w.nodes(), hasClusterID) {
		time.Sleep(mistakeTime)
		for _, member := range w.nodes() {
			w.wantWaiting(member, setting)
		}
	}
	w.correct(n)
}

func hasClusterID(n *clustertest.Node) bool {
	process := n.Process()
	return process != nil && process.Cluster().ID() != ""
}

// mistypeList restarts a node with a list that misspells or lacks another node. That one then reboots,
// and must keep its vote.
func mistypeList(f *fault) error {
	w, picked := f.world, f.pick(2)
	n, victim, omit := picked[0], picked[1], f.random.IntN(2) == 0
	f.begin(picked, "the list of %s is wrong about %s; omitted: %t", n.ID, victim.ID, omit)
	f.heal(func() { w.correct(n) })
	w.restartWith(n, func(config *server.Config) {
		i := slices.Index(config.Peers, w.peerAddress(victim.ID))
		if config.Peers[i] = nowhere; omit {
			config.Peers = slices.Delete(config.Peers, i, i+1)
		}
	})
	if err := f.await(n.ID+" is ready", func() bool { return w.unreadyNode(n) == "" }); err != nil {
		return err
	}
	_, report := n.Ready("member")
	if !strings.Contains(report, "--peers") {
		w.violation("%s does not report its wrong list: %s", n.ID, report)
	}
	id := victim.MemberID()
	victim.Crash()
	time.Sleep(mistakeTime)
	if member, _ := n.Member(id); !member.Voter {
		w.violation("%s has lost its vote because of the list of %s", id, n.ID)
	}
	w.start(victim)
	f.prove("%s", report)
	return f.await(victim.ID+" is ready", func() bool { return w.unreadyNode(victim) == "" })
}

// startStranger starts a node of a new cluster whose list has one address of this cluster.
func startStranger(f *fault) error {
	w, listed := f.world, f.pick(1)
	list := []string{w.peerAddress(stranger), nowhere, w.peerAddress(listed[0].ID)}
	f.random.Shuffle(len(list), func(i, k int) { list[i], list[k] = list[k], list[i] })
	f.begin(listed, "a node of another cluster has the list %v", list)
	n := w.cluster.Node(stranger)
	f.heal(n.Wipe)
	w.restartWith(n, func(config *server.Config) { config.Peers = list })
	time.Sleep(mistakeTime)
	f.prove("%s", w.wantWaiting(n, "--peers"))
	return nil
}

// returnWithOutgrownList starts a node with an empty disk, and with a list that has only itself.
func returnWithOutgrownList(f *fault) error {
	w, n := f.world, f.pick(1)[0]
	f.begin(nodes{n}, "it returns with an empty disk and lists only itself")
	f.heal(func() { w.correct(n) })
	w.mayLeave(n)
	n.Wipe()
	w.healDisk(n)
	w.restartWith(n, func(config *server.Config) { config.Peers = []string{w.peerAddress(n.ID)} })
	time.Sleep(mistakeTime)
	f.prove("%s", w.wantWaiting(n, "--peers"))
	return nil
}
