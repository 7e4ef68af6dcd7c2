package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

func onNodeWithFullTenants(t *testing.T, scenario func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api)) {
	t.Helper()
	configure := func(c *server.Config) { c.PrefixBytesMax = map[string]uint64{"tenant:*:": 1024} }
	onOneNode(t, configure, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		n.Set("tenant:other:1", "n", 1) // a list of keys that tenants share is free, so bolt will make no room
		for _, tenant := range []string{"acme", "bolt"} {
			for i := 0; n.Set(fmt.Sprintf("tenant:%s:post:%d", tenant, i), "n", 1).OK(); i++ {
				if i == 1000 {
					t.Fatal("the quota refuses nothing")
				}
			}
		}
		scenario(t, c, n, a)
	})
}

func TestPresenceOfFullTenants(t *testing.T) {
	onNodeWithFullTenants(t, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		viewers := map[string]*viewer{}
		for _, tenant := range []string{"acme", "bolt", "cube"} {
			group := `{"group":"tenant:` + tenant + `:live"`
			viewers[tenant] = view(t, c, n, "ann", reads(group+`,"present":"viewers","ttl":"3s"}`, group+`}`))
		}
		time.Sleep(10 * time.Second)
		viewers["acme"].shows(t, 0, 0, "tenant:acme:")
		viewers["bolt"].shows(t, 0, 0, "tenant:bolt:")
		viewers["cube"].shows(t, 0, 1, `{"viewers":1}`)

		a.do("DELETE", "/v1/groups?prefix=tenant:bolt:post:", "").ok()
		viewers["bolt"].shows(t, 3*time.Second, 1, `{"viewers":1}`)
	})
}

func TestReportsOfFullTenantsMatchTheirDescription(t *testing.T) {
	onNodeWithFullTenants(t, func(t *testing.T, _ *clustertest.Cluster, _ *clustertest.Node, a *api) {
		for path, want := range map[string]string{
			"/v1/cluster/usage?prefix=tenant:bolt:": `"quotas":[{"prefix":"tenant:bolt:"`,
			"/v1/cluster/overview":                  `"nearlyFullPrefixes":2`,
		} {
			got := a.do("GET", path, "")
			got.ok()
			if !strings.Contains(got.body, want) {
				t.Errorf("%s lacks %s: %s", path, want, got.body)
			}
		}
	})
}
