//go:build kubernetes && linux

package helm

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/counter"
)

// installation is a release of the chart.
type installation struct {
	*testing.T
	*kubelet
	service caller
	load    *load
}

// TestLifeOfACluster does only what an operator does with helm and kubectl, and makes faults.
func TestLifeOfACluster(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			printLogs(t)
		}
	})
	api, dns := startControlPlane(t)
	c := &installation{T: t, kubelet: startKubelet(t, api)}
	var ids map[string]string
	// step runs a step, and checks which of the first three pods have got a new ID.
	step := func(name string, voters, nonVoters int, replaced []string, do func()) {
		t.Helper()
		begin := time.Now()
		do()
		now := c.settle(voters, nonVoters)
		for _, pod := range []string{"tally-0", "tally-1", "tally-2"} {
			if ids != nil && (now[pod] != ids[pod]) != slices.Contains(replaced, pod) {
				t.Fatalf("%s: the members were %v, and are %v", name, ids, now)
			}
		}
		ids = now
		pause := c.load.progress(t)
		t.Logf("%-36s %3.0f s, longest pause of changes %.1f s", name, time.Since(begin).Seconds(), pause.Seconds())
	}

	step("first start", 3, 0, nil, func() {
		c.install("--set", "platformChoosesUser=true") // the second installation has the chart's user
		if user := c.pod("tally-0").Spec.SecurityContext.RunAsUser; user != platformUser {
			t.Fatalf("the pods run as %d", user)
		}
		c.load = startLoad(t, c.service)
	})
	until(t, func() error {
		return expect("1", "kubectl", "get", "pdb", "tally", "-o", "jsonpath={.status.disruptionsAllowed}")
	})

	provider := startProvider(t, gateway)
	step("rolling update", 3, 0, nil, func() {
		run(t, "kubectl", "create", "configmap", "provider-ca", "--from-file", provider.caFile)
		must(t, write(work+"/provider.yaml", `
tokens: {provider: {issuer: "`+provider.url+`", audience: tally}}
settings: {oidc-require: [aal=aal2]}
extraEnv: [{name: SSL_CERT_DIR, value: /etc/provider-ca}]
extraVolumes: [{name: provider-ca, configMap: {name: provider-ca}}]
extraVolumeMounts: [{name: provider-ca, mountPath: /etc/provider-ca, readOnly: true}]
`))
		must(t, write(work+"/rules.yaml", "- {groups: [room], may: [read]}\n"))
		run(t, c.upgrade("--set", "redis=true,backup.claimName=backups,backup.deadlineSeconds=1,tls.extraNames={tally.example.org}",
			"--set-file", "tokens.rules="+work+"/rules.yaml", "--values", work+"/provider.yaml")...)
		run(t, "kubectl", "create", "job", "pending", "--from=cronjob/tally-backup") // its claim does not exist yet
	})
	provider.expectUser(t, c.service, "aal2", "")
	provider.expectUser(t, c.service, "aal1", "aal in the token lacks")
	run(t, "kubectl", "wait", "job/pending", "--for=condition=Failed", "--timeout=2m")
	step("deleted pod with a new address", 3, 0, nil, func() { run(t, "kubectl", "delete", "pod", c.leader()) })
	c.countThroughSentinels()
	step("lost volume of pod 0", 3, 0, []string{"tally-0"}, func() {
		run(t, "kubectl", "delete", "--wait=false", "pvc/data-tally-0")
		run(t, "kubectl", "delete", "pod", "tally-0")
	})
	step("3 to 5", 5, 0, nil, func() { run(t, c.upgrade("--set", "voters=5,backup.deadlineSeconds=3600")...) })
	if _, err := try(c.upgrade("--set", "voters=2")...); err == nil || !strings.Contains(err.Error(), "no majority") {
		t.Fatalf("an upgrade from 5 to 2 pods: %v", err)
	}
	step("5 to 3", 3, 0, nil, func() { run(t, c.upgrade("--set", "voters=3")...) })
	step("3 to 5, one old volume kept", 5, 0, nil, func() {
		run(t, "kubectl", "delete", "pvc/data-tally-4")
		run(t, c.upgrade("--set", "voters=5")...)
	})
	step("DNS down while the leader dies", 5, 0, nil, func() {
		must(t, dns.Signal(syscall.SIGSTOP))
		c.holdRestarts.Store(true)
		leader := c.pod(c.leader())
		_, err := leader.running.Load().End(syscall.SIGKILL, time.Minute)
		must(t, err)
		t.Logf("without DNS, changes continue after %.1f s", c.load.progress(t).Seconds())
		c.holdRestarts.Store(false) // it must find the others without DNS, too
	})
	must(t, dns.Signal(syscall.SIGCONT))

	total := c.load.finish()
	c.expectCount(total)
	t.Logf("%d increases were acknowledged, and counted", total)

	must(t, api.call("POST", "/api/v1/namespaces/"+namespace+"/persistentvolumeclaims",
		`{"metadata": {"name": "backups"}, "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}`, nil))
	run(t, "kubectl", "create", "job", "backup", "--from=cronjob/tally-backup")
	run(t, "kubectl", "wait", "job/backup", "--for=condition=Complete", "--timeout=2m")
	run(t, "helm", "uninstall", "tally")
	run(t, "kubectl", "delete", "pvc", "--selector", "app.kubernetes.io/name=tally", "--timeout=2m")
	earlier := c.service // its token and its authority stay valid
	c.install("--set", "nonVoters=1,restore.claimName=backups")
	c.service = earlier
	c.settle(3, 1)
	c.expectCount(total)
	if strings.Contains(run(t, c.upgrade("--set", "restore.claimName=", "--dry-run=server", "--hide-secret")...), "--restore-from") {
		t.Error("the backup cannot be taken out of the values")
	}
}

// install installs the chart, and runs the commands that it prints. The shorter drain only keeps the
// test short.
func (c *installation) install(flags ...string) {
	c.Helper()
	notes := run(c.T, append([]string{"helm", "install", "tally", packaged(c.T, "tally-[0-9]*.tgz"), "--set", "image=tally:test,drainSeconds=1"}, flags...)...)
	printed := ""
	for line := range strings.Lines(notes) {
		words := strings.Fields(line)
		switch {
		case strings.Contains(line, " rollout status "):
			run(c.T, append(words, "--timeout=3m")...)
		case strings.Contains(line, " exec "):
			printed += c.exec(words[slices.Index(words, "exec")+1], words[slices.Index(words, "--")+1:]...)
		}
	}
	if !strings.Contains(printed, "tally-2-") {
		c.Fatalf("the commands in\n%s\nprint\n%s", notes, printed)
	}
	c.connect()
	c.expectRefused("")
}

// connect makes the client use the current key for tokens, and trust the current ca.crt.
func (c *installation) connect() {
	c.Helper()
	token := c.exec("tally-0", "tally", "token", "--secret-file", "/etc/tally/tokens/secret", "--user", "load", "--role", "admin")
	c.service = serviceCaller(c.T, c.kubelet, strings.TrimSpace(token))
}

// expectRefused waits until a call with the token gets the status 401.
func (c *installation) expectRefused(token string) {
	c.Helper()
	stranger := c.service
	stranger.token = token
	until(c.T, func() error {
		if err := stranger.call("GET", "/v1/cluster", "", nil); err == nil || !strings.Contains(err.Error(), "401") {
			return errors.Join(fmt.Errorf("a call with the token %q is not refused", token), err)
		}
		return nil
	})
}

// upgrade returns the command for an upgrade. It leaves the validation to the API server, which
// saves seconds.
func (c *installation) upgrade(flags ...string) []string {
	return append([]string{"helm", "upgrade", "tally", packaged(c.T, "tally-[0-9]*.tgz"), "--reset-then-reuse-values", "--disable-openapi-validation"}, flags...)
}

// pod waits until a pod is ready.
func (c *installation) pod(name string) (p *pod) {
	c.Helper()
	until(c.T, func() error {
		if p = c.ready()[name]; p == nil {
			return fmt.Errorf("%s is not ready", name)
		}
		return nil
	})
	return p
}

// exec stands in for "kubectl exec". A busy machine can make a command miss its timeout.
func (c *installation) exec(pod string, command ...string) (output string) {
	c.Helper()
	until(c.T, func() (err error) {
		output, err = try(slices.Concat(c.pod(pod).running.Load().enter, command)...)
		return err
	})
	return output
}

func podOf(id string) string { return id[:strings.LastIndex(id, "-")] }

func (c *installation) leader() string {
	c.Helper()
	var cluster counter.Cluster
	until(c.T, func() error {
		if err := c.service.call("GET", "/v1/cluster", "", &cluster); err != nil || cluster.Leader == nil {
			return errors.Join(errors.New("no leader"), err)
		}
		return nil
	})
	return podOf(cluster.Leader.ID)
}

// settle waits until all pods are up to date and ready, and are exactly the members. It returns
// their node IDs by name.
func (c *installation) settle(voters, nonVoters int) (ids map[string]string) {
	c.Helper()
	replicas := voters + nonVoters
	until(c.T, func() error {
		var set struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
		}
		if err := c.api.call("GET", "/apis/apps/v1/namespaces/"+namespace+"/statefulsets/tally", "", &set); err != nil {
			return err
		}
		if s := set.Status; s.ObservedGeneration != set.Metadata.Generation || s.Replicas != replicas || s.UpdatedReplicas != replicas || s.ReadyReplicas != replicas || len(c.ready()) != replicas {
			return fmt.Errorf("the StatefulSet is %+v, and ready are %v", set, slices.Sorted(maps.Keys(c.ready())))
		}
		var cluster counter.Cluster
		if err := c.service.call("GET", "/v1/cluster", "", &cluster); err != nil {
			return err
		}
		ids = map[string]string{}
		voting := 0
		for _, member := range cluster.Members {
			if member.Reachable {
				ids[podOf(member.ID)] = member.ID
			}
			if member.Voter {
				voting++
			}
		}
		if len(cluster.Members) != replicas || len(ids) != replicas || voting != voters {
			return fmt.Errorf("the members are %+v", cluster.Members)
		}
		return nil
	})
	return ids
}

// expectCount reads the counter of the load in every pod.
func (c *installation) expectCount(want int) {
	c.Helper()
	for name, p := range c.ready() {
		var reading struct{ Counters map[string]int }
		node := caller{unverified(10 * time.Second), "https://" + p.ip + ":8101", c.service.token}
		until(c.T, func() error { return node.call("GET", "/v1/groups/load/counters", "", &reading) })
		if got := reading.Counters["n"]; got != want {
			c.Errorf("%s has counted %d, want %d", name, got, want)
		}
	}
}

func expect(want string, command ...string) error {
	if got, err := try(command...); err != nil || got != want {
		return errors.Join(fmt.Errorf("%v prints %q, want %q", command, got, want), err)
	}
	return nil
}
