package serve

import (
	"maps"
	"strings"
	"syscall"
	"testing"

	"tally/internal/testkit/await"
)

func TestQuotasFromEverySource(t *testing.T) {
	want := map[string]uint64{"tenant:*:": 100 << 20, "a=b:": 2000, "tenant:free:": 0}
	file := func(text string) []string { return []string{"--config=" + writeConfig(t, text)} }
	for name, c := range map[string]struct{ args, environ []string }{
		"flags":       {args: []string{"--prefix-bytes-max=tenant:*:=100MiB", "--prefix-bytes-max=a=b:=2kB,tenant:free:=0"}},
		"environment": {environ: []string{"TALLY_PREFIX_BYTES_MAX=tenant:*:=100MiB,a=b:=2000,tenant:free:=0"}},
		"file":        {args: file("prefix-bytes-max:\n- tenant:*:=100MiB\n- a=b:=2kB\n- tenant:free:=0")},
	} {
		if s, err := resolve(t, c.args, c.environ); err != nil || !maps.Equal(s.Node.PrefixBytesMax, want) {
			t.Errorf("%s: got %v, %v", name, s.Node.PrefixBytesMax, err)
		}
	}
}

func TestBadQuotas(t *testing.T) {
	for value, want := range map[string]string{
		"100MiB":          "is not PREFIX=SIZE",
		"a:=":             "is invalid; write it as in 512KiB",
		"a:=2G":           "is invalid; write it as in 512KiB",
		"a:=-1":           "is invalid; write it as in 512KiB",
		"a:=1MiB,a:=2MiB": "has two quotas",
		"a:=1MiB, b:=1MB": "remove the spaces",
		"a:=100":          "too small",
		"a:*=1MiB":        ": remove the *",
	} {
		s, err := resolve(t, nil, []string{"TALLY_PREFIX_BYTES_MAX=" + value})
		if err == nil {
			s.Node.Fatal = func(error) {}
			err = s.Node.Validate()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", value, err, want)
		}
	}
}

func TestQuotasAsYAMLMapping(t *testing.T) {
	for _, text := range []string{`prefix-bytes-max: {"tenant:*:": 1MiB}`, "prefix-bytes-max:\n- tenant:*: 1MiB"} {
		_, err := resolve(t, []string{"--config=" + writeConfig(t, text)}, nil)
		if err == nil || !strings.Contains(err.Error(), `["tenant:*:=100MiB"]`) {
			t.Errorf("%s: got %v, want an example of the right form", text, err)
		}
	}
}

func FuzzQuotaList(f *testing.F) {
	f.Add("tenant:*:=1.5MiB,a=b=0")
	f.Fuzz(func(t *testing.T, text string) {
		var first, second quotaList
		if first.Set(text) != nil {
			return
		}
		if err := second.Set(first.String()); err != nil || !maps.Equal(first, second) {
			t.Errorf("%q is written as %q, and read again as %v, %v", text, first.String(), second, err)
		}
	})
}

func TestReloadOfQuotas(t *testing.T) {
	config := writeConfig(t, "prefix-bytes-max: ['t:*:=1KiB', 't:acme=1MiB']")
	p := start(t, append(onFreePorts(t), "--config="+config)...)
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	reload := func(quotas, logged string) {
		t.Helper()
		write(t, config, "prefix-bytes-max: "+quotas)
		if err := p.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		await.True(t, logged, func() bool { return strings.Contains(p.output(t), logged) })
	}
	wantQuota := func(want string) {
		t.Helper()
		await.True(t, "a quota of "+want, func() bool {
			return strings.Contains(get(t, base+"/v1/cluster/usage?prefix=t:acme:", nil), `{"prefix":"t:acme:","bytes":0,"bytesMax":`+want+"}")
		})
	}
	wantQuota("1024")
	for _, want := range []string{"t:*:=1024,t:acme=1048576", "is not an exception to the pattern"} {
		await.True(t, want, func() bool { return strings.Contains(p.output(t), want) })
	}
	reload("['t:*:=1KiB', 't:acme=1MiB', 't:acme:=2KiB']", "t:acme:=2048")
	wantQuota("2048")
	reload("['t:*:=1KiB', 't:acme:=5']", "the memory quotas were not reloaded")
	wantQuota("2048")
	if strings.Contains(p.output(t), "need a restart") {
		t.Errorf("nothing needs a restart yet: %s", p.output(t))
	}
	reload("['t:*:=1KiB', 't:acme:=3KiB', 'other:=1MiB']", "changed settings need a restart")
	wantQuota("3072")
}
