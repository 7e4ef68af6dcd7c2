//go:build kubernetes && linux

package helm

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestValues renders the options that need other software in a cluster, and bad values.
func TestValues(t *testing.T) {
	chart := packaged(t, "tally-[0-9]*.tgz")
	run(t, "helm", "lint", "--strict", chart, "--set", "image=tally:test")
	for _, test := range []struct{ values, want, not string }{
		{"tls.issuerRef.name=ca", `dnsNames: ["*.a-tally-peers.b.svc.cluster.local"`, "kubernetes.io/tls"},
		{"tls.secretName=mine,tokens.secretName=mine", `secretName: "mine"`, "kind: Secret"},
		{"monitoring.serviceMonitor=true", `"alert":"TallyNoLeader"`, "CronJob"},
		{"monitoring.serviceMonitor=true,monitoring.alerts=false", "kind: ServiceMonitor", "PrometheusRule"},
		{"tokens.provider.issuer=https://example.org,tokens.provider.audience=app", "--oidc-issuer=https://example.org", "rules.yaml"},
		{"tokens.provider.issuer=https://example.org", "set both", "kind:"},
		{"settings.cors-origin={https://a.example,https://b.example}", `"--cors-origin=https://b.example"`, `--cors-origin=[`},
		{"tokens.guests=true,tokens.rules=[]", "--guest-secret-file=", "--oidc"},
		{"tokens.guests=true", "needs tokens.rules", "kind:"},
		{"tokens.rules=[]", "guest-secret: ", "--guest-secret-file="},
		{"tokens.revoked=ann: 2030-01-01T00:00:00Z", "--revoked-tokens-file=/etc/tally/revoked/revoked.yaml", "rules.yaml"},
		{"tokens.revoked=null", "kind: StatefulSet", "revoked.yaml"},
		{"serviceAccountName=mine", `serviceAccountName: "mine"`, "kind: ServiceAccount"},
		{"history=2d12h", "--history=2d12h", "specifications of the schema"},
		{"history=0s", "--history=0s", "specifications of the schema"},
		{"history=3w", "specifications of the schema", "kind:"},
		{"service.type=LoadBalancer", "type: LoadBalancer", "type: ClusterIP"},
		{"podLabels.team=live", "\n        team: live\n", "specifications of the schema"},
		{"settings.trailing-logs=10000000", "--trailing-logs=10000000", "e+07"},
		{"settings.jwt-audience=tally,backup.claimName=b", "--audience=tally", "--issuer"},
		{"backup.claimName=b", "activeDeadlineSeconds: 3600", "startingDeadline"},
		{"backup.claimName=b,backup.deadlineSeconds=null", "activeDeadlineSeconds: 3600", "specifications of the schema"},
		{"backup.claimName=b,backup.keep=null", "--keep=7", "--backup-to"},
		{"archive.to=s3://b/p,archive.endpoint=http://127.0.0.1:1,archive.secretName=s", `name: "s", key: AWS_SECRET_ACCESS_KEY`, "--restore-from"},
		{"archive.to=/shared,archive.keep=24h", `"--backup-keep=24h"`, "TALLY_BACKUP_ENDPOINT"},
		{"archive.to=s3://b/p", "a bucket needs archive.endpoint", "kind:"},
		{"archive=null", "kind: StatefulSet", "--backup-"},
		{"archive.to=/shared,archive.keep=7d,archive.checkSchedule=@daily", `[backup, --check, "/shared", --max-age=2h]`, "TALLY_BACKUP_ENDPOINT"},
		{"archive.to=s3://b,archive.endpoint=http://store.test,archive.secretName=s,archive.urlStyle=host", `URL_STYLE, value: "host"`, "CronJob"},
		{"archive.keep=1w", "specifications of the schema", "kind:"},
		{"restore.from=s3://b/p,archive.endpoint=http://127.0.0.1:1,archive.secretName=s", `"--restore-from=s3://b/p"`, "--backup-to"},
		{"restore.from=/shared,restore.claimName=b", "set only one", "kind:"},
		{"backup.deadlineSeconds=0", "specifications of the schema", "kind:"},
		{"extraVolumeMounts[0].name=ca", "specifications of the schema", "kind:"},
		{"voters=5,nonVoters=4", "maxUnavailable: 2", "a-tally-9"},
		{"voters=1", "replicas: 1", "PodDisruptionBudget"},
		{"voters=0", "specifications of the schema", "kind:"},
		{"tls.extraNames={10.0.0.1}", "specifications of the schema", "kind:"},
		{"replicas=5", "specifications of the schema", "kind:"},
		{"image=", "name the image", "kind:"},
	} {
		output, err := try("helm", "template", "a", chart, "--namespace", "b", "--set", "image=tally:test", "--set", test.values)
		if err != nil {
			output = err.Error()
		}
		if !strings.Contains(output, test.want) || strings.Contains(output, test.not) {
			t.Errorf("with %s, want %q and not %q:\n%s", test.values, test.want, test.not, output)
		}
	}
}

func TestUserOfThePods(t *testing.T) {
	const openShift, others = "security.openshift.io/v1", "example.org/v1"
	const fixed = `"fsGroup":65532 "runAsGroup":65532 "runAsUser":65532`
	for _, test := range []struct{ api, value, want string }{
		{others, "", fixed},
		{others, "platformChoosesUser=true", ""},
		{openShift, "", ""},
		{openShift, "platformChoosesUser=null", ""},
		{openShift, "platformChoosesUser=false", fixed},
		{openShift, "podSecurityContext.runAsUser=1000650001", `"runAsUser":1000650001`},
	} {
		output := run(t, "helm", "template", "a", packaged(t, "tally-[0-9]*.tgz"), "--api-versions", test.api,
			"--set", "image=tally:test,backup.claimName=b,"+test.value)
		got := regexp.MustCompile(`"(fsGroup|runAsGroup|runAsUser)":\w+`).FindAllString(output, -1)
		if want := slices.Repeat(strings.Fields(test.want), 2); !slices.Equal(got, want) || strings.Count(output, `"runAsNonRoot":true`) != 2 {
			t.Errorf("%+v: the pods of nodes and backups have %v:\n%s", test, got, output)
		}
	}
}

func TestComposeFile(t *testing.T) {
	t.Setenv("TALLY_IMAGE", "tally:test")
	if got := run(t, "docker-compose", "--file", "../compose/compose.yaml", "config"); strings.Count(got, "TALLY_NODE_ID: ") != 3 {
		t.Errorf("want three nodes:\n%s", got)
	}
}
