package lifecycle

import (
	"fmt"
	"slices"
	"strings"

	"tally/cluster/internal/message"
	"tally/counter"
)

// Probes, users and other nodes see State.Detail, so it has these phrases where State.Advice has command lines.
const (
	stepsInLog   = `; its log and "tally check" say how to continue, with the command lines for tally set-aside and tally recover`
	restoreInLog = "; each node logs its command line for tally restore"
	recoverInLog = "; that node logs its command line for tally recover"
)

// advise returns State.Advice.
func (d *decision) advise() string {
	detail := d.next.Detail
	switch {
	case d.next.Phase == Stopped:
		_, problem, steps := d.explainStop(*d.next.Record.Stopped)
		return problem + "; " + steps
	case d.SetAside:
		replace := "--replace"
		if len(d.SetAsideClusters) == 0 { // the directory does not show which cluster is meant
			replace += "=ID"
		}
		return strings.Replace(detail, restoreInLog, fmt.Sprintf(`; for this node, run "tally restore BACKUP %s %s"`, replace, d.RestoreFlags), 1)
	case d.next.Lost != "" && d.hasData():
		return strings.Replace(detail, recoverInLog, fmt.Sprintf("; if the newest log is that of %s, run %s", d.ID, d.recoverCommand(d.next.Record.Replaces)), 1)
	}
	return detail
}

func (d *decision) setAsideCommand() string {
	return fmt.Sprintf(`"tally set-aside --data-dir %s"`, d.DataDir)
}

// recoverCommand returns the command line that replaces this node's cluster and the others.
func (d *decision) recoverCommand(others ...[]string) string {
	ids := offer([]string{Short(d.ClusterID)}, slices.Concat(others...))
	return fmt.Sprintf(`"tally recover --data-dir %s --replace=%s"`, d.DataDir, strings.Join(ids, ","))
}

// explainStop says why the node has stopped, and what its operator can do.
func (d *decision) explainStop(stop message.Stop) (reason counter.Reason, problem, steps string) {
	const elsewhere = "; if another node has a different data directory, change --data-dir for it"
	other, named := []string{stop.Cluster}, d.next.Record.Replaces
	switch stop.Cause {
	case message.StopUndeclared:
		return counter.ReasonOldCluster, d.ID + " will not serve, because an earlier release has restored it, and it has never served",
			fmt.Sprintf("stop it, and run %s for it; if nodes of the old cluster can return, add that cluster's ID to the list", d.recoverCommand(named))
	case message.StopRefused:
		return counter.ReasonOldCluster,
			fmt.Sprintf("%s was restored or recovered, and will not serve, because %s at %s was running in cluster %s at its first start", d.ID, stop.Node, stop.Address, stop.Cluster),
			fmt.Sprintf(`if that cluster serves and you want to keep it, stop %[1]s and run %[2]s for it; `+
				`to replace that cluster, or if you have restored several nodes and none serves, stop the old nodes and run %[2]s for each, then stop %[1]s, run %[3]s for it, and start all nodes; `+
				`if that cluster is unrelated, and this machine was one of its members, remove that member with "tally remove ID", wait 30 seconds for its last calls, then stop %[1]s, run %[4]s for it, and start it`+elsewhere,
				d.ID, d.setAsideCommand(), d.recoverCommand(other, named), d.recoverCommand(without(named, stop.Cluster)))
	}
	return counter.ReasonReplaced,
		fmt.Sprintf("%s serves no clients, because a restore or recovery has replaced its cluster with cluster %s of %s at %s", d.ID, stop.Cluster, stop.Node, stop.Address),
		fmt.Sprintf(`to keep the new cluster, stop %s and the other old nodes, and run %s for each; `+
			`to keep the old cluster, stop all nodes, set the new ones aside, and run %s for the old node with the newest log; `+
			`either way, the writes that only the other cluster has are lost`+elsewhere, d.ID, d.setAsideCommand(), d.recoverCommand(other, named))
}
