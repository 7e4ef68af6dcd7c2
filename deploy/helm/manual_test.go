//go:build kubernetes && linux

package helm

import (
	"crypto/rand"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var lastChart = flag.String("last-chart", "", "`directory` with the chart of the last release")

// block is the name of a code block of the manual.
type block string

const (
	upgradeRelease   block = "helm-upgrade"
	stopAllPods      block = "stop-all-pods"
	deleteAllPods    block = "delete-all-pods"
	restartPods      block = "restart-pods"
	endRotation      block = "helm-end-rotation"
	addCA            block = "helm-add-ca"
	issueCertificate block = "helm-issue-certificate"
	removeCA         block = "helm-remove-ca"
)

// TestManual runs the manual's commands on an installation of the last release's chart. Each
// subtest can also run alone. The test needs a process without TestLifeOfACluster, because the
// control plane keeps running until the process exits.
func TestManual(t *testing.T) {
	if *lastChart == "" {
		t.Fatal("-last-chart must name the chart of the last release")
	}
	t.Cleanup(func() {
		if t.Failed() {
			printLogs(t)
		}
	})
	api, _ := startControlPlane(t)
	c := &installation{T: t, kubelet: startKubelet(t, api)}
	t.Setenv("PATH", c.image.files+"/bin:"+os.Getenv("PATH"))

	// The stand-in for the kubelet pulls no image, so a wrong setting keeps the pods from starting.
	run(t, "helm", "install", "tally", *lastChart, "--set", "image=tally:test,drainSeconds=1,settings.log-level=wrong")
	until(t, func() error {
		return expect("3", "kubectl", "get", "statefulset", "tally", "-o", "jsonpath={.status.replicas}")
	})
	run(t, "helm", "upgrade", "tally", *lastChart, "--reuse-values", "--set", "settings.log-level=info")
	until(t, func() error {
		return expect("2", "kubectl", "get", "statefulset", "tally", "-o", "jsonpath={.status.observedGeneration}")
	})
	c.follow(deleteAllPods)
	c.connect()
	members := c.settle(3, 0)

	total := 0
	for _, test := range []struct {
		name string
		do   func(*operator)
	}{
		{"upgrade from the last chart", (*operator).upgradeFromLastChart},
		{"upgrade with all pods stopped", (*operator).upgradeStoppedPods},
		{"removed value", (*operator).removeValue},
		{"rollback after a rotation", (*operator).rotateTokenKey},
		{"rotation of the CA", (*operator).rotateCA},
		{"Secret without the key of the CA", (*operator).loseKeyOfCA},
	} {
		passed := t.Run(test.name, func(t *testing.T) {
			o := &operator{T: t, kubelet: c.kubelet}
			o.restartClients()
			test.do(o)
			if now := o.settle(3, 0); !maps.Equal(now, members) {
				t.Errorf("the members were %v, and are %v", members, now)
			}
			o.stopClients()
			total += o.acknowledged
			o.expectCount(total)
		})
		if !passed {
			return
		}
	}
}

// operator changes an installation while clients write to it.
type operator struct {
	installation
	acknowledged int // by the clients that have stopped
}

func (o *operator) upgradeFromLastChart() {
	before := o.credentials()
	o.follow(upgradeRelease)
	o.expectCredentials(before)
	if notes := run(o.T, "helm", "get", "notes", "tally"); !strings.Contains(notes, "delete pod --wait=false --selector app.kubernetes.io/instance=tally\n") {
		o.Errorf("the notes do not say how to delete all pods:\n%s", notes)
	}
	o.rollBack()
	o.expectCredentials(before)
	must(o.T, expect("tally:test", "kubectl", "get", "pod", "tally-0", "-o", "jsonpath={.spec.containers[0].image}"))
}

func (o *operator) upgradeStoppedPods() {
	before := o.credentials()
	o.stopClients()
	o.follow(stopAllPods)
	must(o.T, expect("", "kubectl", "get", "pod", "--selector", "app.kubernetes.io/instance=tally", "-o", "name"))
	o.follow(upgradeRelease)
	o.expectCredentials(before)
}

func (o *operator) removeValue() {
	const setting, removal = "--log-level=", "--set settings.log-level=null"
	hasSetting := func() bool {
		o.settle(3, 0)
		return slices.ContainsFunc(o.pod("tally-0").Spec.Containers[0].Args, func(arg string) bool { return strings.HasPrefix(arg, setting) })
	}
	if !hasSetting() {
		o.Fatalf("the pods lack %s", setting)
	}
	o.follow(upgradeRelease, removal)
	if hasSetting() {
		o.Fatalf("the pods still have %s", setting)
	}
	// The schema rejects a second removal, which must not affect later upgrades.
	if _, err := try(o.command(upgradeRelease, removal)...); !strings.Contains(fmt.Sprint(err), "specifications of the schema") {
		o.Errorf("a second removal: %v", err)
	}
	o.follow(upgradeRelease)
	if hasSetting() {
		o.Fatalf("the pods have %s again", setting)
	}
}

func (o *operator) rotateTokenKey() {
	// A failed revision contains the old key too.
	if _, err := try(o.upgrade("--set", "storage.size=1Gi")...); err == nil {
		o.Fatal("an upgrade has changed the size of the volumes")
	}
	retired := o.service.token
	o.stopClients()
	run(o.T, "kubectl", "patch", "secret", "tally-tokens", "--patch", fmt.Sprintf(`{"stringData": {"secret": %q}}`, rand.Text()+rand.Text()))
	o.follow(restartPods)
	o.restartClients()
	o.finishRotation("--set podLabels.rotated=tokens")
	o.expectRefused(retired)
}

func (o *operator) rotateCA() {
	oldClient := serviceCaller(o.T, o.kubelet, o.service.token)
	o.follow(addCA)
	abandoned := run(o.T, "cat", work+"/new-ca/ca.crt")
	o.follow(addCA)
	newCA := run(o.T, "cat", work+"/new-ca/ca.crt")
	if newCA == abandoned {
		o.Error("a rotation that starts again keeps its CA, which may have been stolen")
	}
	o.follow(restartPods)
	o.restartClients()
	before := o.credentials()
	if _, err := try(o.command(removeCA)...); err == nil {
		o.Error("the old CA can be removed before the pods have a new certificate")
	}
	o.expectCredentials(before)
	for _, step := range []block{issueCertificate, removeCA} {
		o.follow(step)
		o.follow(restartPods)
		o.load.progress(o.T)
	}
	// Other names need a certificate from the new CA, so the Secret must have that CA's key.
	o.finishRotation("--set tls.extraNames={tally.example.org}")
	if got := o.credentials()["ca.crt"]; got != newCA {
		o.Errorf("the Secret's ca.crt is\n%s\nwant only\n%s", got, newCA)
	}
	if _, err := os.Stat(work + "/new-ca"); err == nil {
		o.Error("the directory new-ca remains, with the key of the CA")
	}
	o.restartClients()
	until(o.T, func() error {
		if err := oldClient.call("GET", "/v1/cluster", "", nil); !strings.Contains(fmt.Sprint(err), "unknown authority") {
			return fmt.Errorf("a client that trusts only the old CA gets the error %w", err)
		}
		return nil
	})
}

func (o *operator) loseKeyOfCA() {
	run(o.T, "kubectl", "patch", "secret", "tally-tls", "--patch", `{"data": {"ca.key": null}}`)
	before := o.credentials()
	o.follow(upgradeRelease) // it needs no new certificate
	if _, err := try(o.upgrade("--set", "tls.extraNames={other.example.org}")...); !strings.Contains(fmt.Sprint(err), "has no ca.key") {
		o.Errorf("an upgrade that needs a new certificate: %v", err)
	}
	o.expectCredentials(before)
}

// finishRotation ends a rotation as the manual says. No rollback may then change a key, and a later
// upgrade with the flags must have a rollback.
func (o *operator) finishRotation(flags string) {
	o.Helper()
	rotated := o.credentials()
	o.follow(endRotation)
	revisions := strings.FieldsSeq(run(o.T, "kubectl", "get", "secret", "--selector", "owner=helm", "-o", "jsonpath={.items[*].metadata.labels.version}"))
	for revision := range revisions {
		run(o.T, "helm", "rollback", "tally", revision)
		o.expectCredentials(rotated)
	}
	o.follow(upgradeRelease, flags)
	o.rollBack()
	o.expectCredentials(rotated)
}

func (o *operator) rollBack() {
	o.Helper()
	o.settle(3, 0)
	run(o.T, "helm", "rollback", "tally")
	o.settle(3, 0)
}

// restartClients gives the clients a new token and the current ca.crt.
func (o *operator) restartClients() {
	o.Helper()
	o.stopClients()
	o.connect()
	o.load = startLoad(o.T, o.service)
}

func (o *operator) stopClients() {
	o.Helper()
	if o.load != nil {
		o.Logf("longest pause of writes: %.1f s", o.load.progress(o.T).Seconds())
		o.acknowledged += o.load.finish()
		o.load = nil
	}
}

// credentials returns the files of the chart's two Secrets by name.
func (o *operator) credentials() map[string]string {
	o.Helper()
	texts := map[string]string{}
	for _, name := range []string{"tally-tokens", "tally-tls"} {
		files, err := o.filesOf(volume{Secret: &projection{SecretName: name}})
		must(o.T, err)
		for key, file := range files {
			texts[key] = file.text
		}
	}
	return texts
}

func (o *operator) expectCredentials(want map[string]string) {
	o.Helper()
	if got := o.credentials(); !maps.Equal(got, want) {
		o.Fatalf("the Secrets have changed from\n%q\nto\n%q", want, got)
	}
}

func (c *installation) follow(b block, flags ...string) {
	c.Helper()
	run(c.T, c.command(b, flags...)...)
}

// command returns a block of the manual as a command, with the chart under test. It appends flags to
// the block's last line.
func (c *installation) command(b block, flags ...string) []string {
	c.Helper()
	code := run(c.T, "bash", "-c", `. ../../scripts/lib/manual.sh; block "$1"`, "bash", string(b))
	code = regexp.MustCompile(`dist/tally-\S+\.tgz`).ReplaceAllLiteralString(strings.TrimSpace(code), packaged(c.T, "tally-[0-9]*.tgz"))
	return []string{"env", "--chdir", work, "timeout", "5m", "bash", "-c", code + " " + strings.Join(flags, " ")}
}
