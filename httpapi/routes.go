package httpapi

import (
	"net/http"

	"tally/counter"
	"tally/httpapi/internal/original"
	"tally/httpapi/internal/watching"
	"tally/internal/access/identity"
)

// class says what a route can change, and so what its errors mean.
type class int

const (
	reads       class = iota // changes nothing
	mutates                  // changes counters; takes an idempotency key
	mutatesEach              // changes counters; each change in the body has its own idempotency key
	administers              // changes the cluster, or all of its groups; takes no idempotency key
)

// anyone is the action of routes that need no credentials.
const anyone identity.Action = "call"

// content says which body a route takes.
type content int

const (
	noBody       content = iota // a body is an error, because the client expects it to have an effect
	jsonBody                    // a JSON object
	optionalBody                // a JSON object or no body at all
	batchBody                   // a JSON object of up to batchBytesMax
	untypedBody                 // a JSON object, whatever Content-Type says
)

// route describes one API endpoint.
type route struct {
	// name is the route's label in metrics and its operationId in docs/openapi.yaml.
	name   string
	method string
	path   string
	// action is what the caller's role must allow, or anyone. It is required.
	action identity.Action
	class  class
	body   content
	// query lists the query parameters that the route takes.
	query []string
	// conditional is set if If-Match, and for a group If-None-Match, make the route's change conditional.
	conditional bool
	// watches is set if the route waits for events. Such routes exist only if Config.Hub is set.
	watches bool
	// probe is set if the route answers under every host name. Load balancers use names of their own.
	probe bool
	// original is set if the route uses Tencent Cloud Chat's credentials and errors (package original).
	original bool
	handle   func(*call) *counter.Error

	// allow is the Allow header of the route's path.
	allow string
}

// isAudited reports whether the log tells who has called the route.
func (rt *route) isAudited() bool {
	return rt.class == administers || rt.action == identity.Backup || rt.action == identity.Profile
}

// isTimed reports whether the route's latency says something about the health of the node.
func (rt *route) isTimed() bool { return !rt.watches && rt.action != identity.ReadTimelines }

// routes returns the whole API, except for HEAD and OPTIONS, which register adds.
func routes() []route {
	const (
		GET, PUT, POST, DELETE = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete

		group    = "/v1/groups/:group"
		counters = group + "/counters"
		one      = counters + "/:key"
		share    = one + "/contributions/:user"
		ranking  = "/v1/rankings/:name"
		tencent  = "/v4/group_open_http_svc"
	)
	q := func(parameters ...string) []string { return parameters }
	rankQuery := q("limit", "order", "around", "cursor", "wait", "version", "consistency", "int64")
	originalQuery := q("sdkappid", "identifier", "usersig", "random", "contenttype")
	return []route{
		{name: "readCounters", method: GET, path: counters, action: identity.ReadCounters, class: reads, query: q("key", "user", "wait", "version", "consistency", "int64"), handle: (*call).readCounters},
		{name: "setCounters", method: PUT, path: counters, action: identity.WriteCounters, class: mutates, body: jsonBody, query: q("int64"), conditional: true, handle: changeGroup(counter.Set)},
		{name: "deleteCounters", method: DELETE, path: counters, action: identity.WriteCounters, class: mutates, query: q("key", "all", "int64"), handle: changeGroup(counter.Delete)},
		{name: "increaseCounters", method: POST, path: group + "/increase", action: identity.WriteCounters, class: mutates, body: jsonBody, query: q("int64"), handle: changeGroup(counter.Increase)},
		{name: "decreaseCounters", method: POST, path: group + "/decrease", action: identity.WriteCounters, class: mutates, body: jsonBody, query: q("int64"), handle: changeGroup(counter.Decrease)},

		{name: "readCounter", method: GET, path: one, action: identity.ReadCounters, class: reads, query: q("consistency", "int64"), handle: (*call).readCounter},
		{name: "setCounter", method: PUT, path: one, action: identity.WriteCounters, class: mutates, body: jsonBody, query: q("int64"), conditional: true, handle: changeGroup(counter.Set)},
		{name: "deleteCounter", method: DELETE, path: one, action: identity.WriteCounters, class: mutates, query: q("int64"), handle: changeGroup(counter.Delete)},
		{name: "increaseCounter", method: POST, path: one + "/increase", action: identity.WriteCounters, class: mutates, body: optionalBody, query: q("int64"), handle: changeGroup(counter.Increase)},
		{name: "decreaseCounter", method: POST, path: one + "/decrease", action: identity.WriteCounters, class: mutates, body: optionalBody, query: q("int64"), handle: changeGroup(counter.Decrease)},

		{name: "readTimeline", method: GET, path: group + "/timeline", action: identity.ReadTimelines, class: reads, query: q("since", "until", "step", "key", "changes", "type", "int64"), handle: (*call).readTimeline},

		{name: "listHolds", method: GET, path: group + "/holds", action: identity.ReadCounters, class: reads, query: q("limit", "cursor", "int64"), handle: (*call).listHolds},
		{name: "readHold", method: GET, path: group + "/holds/:id", action: identity.ReadCounters, class: reads, query: q("int64"), handle: (*call).readHold},
		{name: "releaseHold", method: DELETE, path: group + "/holds/:id", action: identity.UseIDs, class: mutates, handle: changeGroup(counter.Release)},
		{name: "confirmHold", method: POST, path: group + "/holds/:id/confirm", action: identity.UseIDs, class: mutates, body: optionalBody, handle: changeGroup(counter.Confirm)},

		{name: "readContribution", method: GET, path: share, action: identity.ReadCounters, class: reads, query: q("consistency", "int64"), handle: (*call).readContribution},
		{name: "contribute", method: PUT, path: share, action: identity.WriteCounters, class: mutates, body: jsonBody, query: q("int64"), handle: changeGroup(counter.Contribute)},
		{name: "increaseContribution", method: POST, path: share + "/increase", action: identity.WriteCounters, class: mutates, body: optionalBody, query: q("int64"), handle: changeGroup(counter.IncreaseContribution)},
		{name: "withdraw", method: DELETE, path: share, action: identity.WriteCounters, class: mutates, query: q("int64"), handle: changeGroup(counter.Withdraw)},
		{name: "listContributions", method: GET, path: "/v1/contributions/:user", action: identity.ListGroups, class: reads, query: q("limit", "cursor", "int64"), handle: (*call).listContributions},
		{name: "withdrawAll", method: DELETE, path: "/v1/contributions/:user", action: identity.RemoveUser, class: administers, query: q("key", "cursor"), handle: (*call).withdrawAll},

		{name: "createGuest", method: POST, path: "/v1/guests", action: anyone, class: reads, handle: (*call).createGuest},

		{name: "listContributors", method: GET, path: one + "/contributions", action: identity.ReadCounters, class: reads, query: rankQuery, handle: (*call).listContributors},
		{name: "readRanking", method: GET, path: ranking, action: identity.ReadCounters, class: reads, query: append(q("prefix"), rankQuery...), handle: (*call).readRanking},
		{name: "declareRanking", method: PUT, path: ranking, action: identity.ManageRankings, class: administers, body: jsonBody, handle: (*call).declareRanking},
		{name: "deleteRanking", method: DELETE, path: ranking, action: identity.ManageRankings, class: administers, handle: (*call).deleteRanking},
		{name: "listRankings", method: GET, path: "/v1/rankings", action: identity.ManageRankings, class: reads, handle: (*call).listRankings},

		{name: "query", method: POST, path: "/v1/query", action: identity.ReadCounters, class: reads, body: batchBody, query: q("wait", "version", "consistency", "int64"), handle: (*call).runQuery},
		{name: "batch", method: POST, path: "/v1/batch", action: identity.WriteCounters, class: mutates, body: batchBody, query: q("int64"), handle: (*call).batch},
		{name: "bulk", method: POST, path: "/v1/bulk", action: identity.WriteCounters, class: mutatesEach, body: batchBody, query: q("int64"), handle: (*call).bulk},
		{name: "checkBatch", method: POST, path: "/v1/batch/check", action: identity.WriteCounters, class: reads, body: batchBody, query: q("int64"), handle: (*call).checkBatch},
		{name: "listGroups", method: GET, path: "/v1/groups", action: identity.ListGroups, class: reads, query: q("prefix", "limit", "cursor", "counters", "int64"), handle: (*call).listGroups},
		{name: "deleteGroups", method: DELETE, path: "/v1/groups", action: identity.DeleteGroups, class: administers, query: q("prefix", "all", "limit", "cursor"), handle: (*call).deleteGroups},

		{name: "watchGroup", method: GET, path: group + "/watch", action: identity.WatchCounters, class: reads, watches: true, query: q("after", "cursor", "lastEventId", "wait", "key", "confirms", "once", "int64"), handle: watchRoute((*watching.Call).WatchGroup)},
		{name: "watchGroups", method: GET, path: "/v1/watch", action: identity.WatchCounters, class: reads, watches: true, query: q("group", "prefix", "cursor", "lastEventId", "since", "wait", "confirms", "once", "int64"), handle: watchRoute((*watching.Call).WatchGroups)},
		{name: "watchGroupsByBody", method: POST, path: "/v1/watch", action: identity.WatchCounters, class: reads, watches: true, body: batchBody, query: q("wait", "confirms", "once", "int64"), handle: watchRoute((*watching.Call).WatchGroupsByBody)},
		{name: "openSocket", method: GET, path: "/v1/socket", action: anyone, class: reads, watches: true, query: q("int64"), handle: (*call).openSocket},

		{name: "backup", method: GET, path: "/v1/backup", action: identity.Backup, class: reads, query: q("consistency"), handle: (*call).backup},
		{name: "profile", method: GET, path: "/debug/pprof/:name", action: identity.Profile, class: reads, query: q("seconds", "debug", "gc"), handle: (*call).profile},
		{name: "listNodes", method: GET, path: "/v1/nodes", action: identity.FindNodes, class: reads, handle: (*call).listNodes},
		{name: "readCluster", method: GET, path: "/v1/cluster", action: identity.SeeCluster, class: reads, handle: (*call).readCluster},
		{name: "readOverview", method: GET, path: "/v1/cluster/overview", action: identity.SeeCluster, class: reads, query: q("prefix", "limit"), handle: (*call).readOverview},
		{name: "readUsage", method: GET, path: "/v1/cluster/usage", action: identity.SeeCluster, class: reads, query: q("prefix", "separators", "depth", "limit", "cursor"), handle: (*call).readUsage},
		{name: "addMember", method: POST, path: "/v1/cluster/members", action: identity.ChangeCluster, class: administers, body: jsonBody, handle: (*call).addMember},
		{name: "removeMember", method: DELETE, path: "/v1/cluster/members/:id", action: identity.ChangeCluster, class: administers, handle: (*call).removeMember},
		{name: "transferLeadership", method: POST, path: "/v1/cluster/leader", action: identity.ChangeCluster, class: administers, body: optionalBody, handle: (*call).transferLeadership},
		{name: "changeLevel", method: POST, path: "/v1/cluster/level", action: identity.ChangeCluster, class: administers, body: optionalBody, handle: (*call).changeLevel},

		{name: "originalUpdate", method: POST, path: tencent + "/update_group_counter", action: identity.CallOriginal, class: mutates, body: untypedBody, query: originalQuery, original: true, handle: originalRoute(original.Update)},
		{name: "originalGet", method: POST, path: tencent + "/get_group_counter", action: identity.CallOriginal, class: reads, body: untypedBody, query: originalQuery, original: true, handle: originalRoute(original.Get)},
		{name: "originalDelete", method: POST, path: tencent + "/delete_group_counter", action: identity.CallOriginal, class: mutates, body: untypedBody, query: originalQuery, original: true, handle: originalRoute(original.Delete)},

		{name: "livez", method: GET, path: "/livez", action: anyone, class: reads, probe: true, handle: (*call).livez},
		{name: "readyz", method: GET, path: "/readyz", action: anyone, class: reads, probe: true, query: q("verbose"), handle: (*call).readyForReads},
		{name: "readyzWrites", method: GET, path: "/readyz/writes", action: anyone, class: reads, probe: true, query: q("verbose"), handle: (*call).readyForWrites},
		{name: "metrics", method: GET, path: "/metrics", action: anyone, class: reads, handle: (*call).metrics},
		{name: "openapi", method: GET, path: "/openapi.yaml", action: anyone, class: reads, handle: (*call).openapi},
		{name: "script", method: GET, path: "/tally.js", action: anyone, class: reads, handle: (*call).script},
		{name: "console", method: GET, path: "/console/", action: anyone, class: reads, handle: (*call).console},
		{name: "consoleAsset", method: GET, path: "/console/:file", action: anyone, class: reads, handle: (*call).consoleAsset},
		{name: "consoleClient", method: GET, path: "/console/sdk/:file", action: anyone, class: reads, handle: (*call).consoleClient},
		{name: "consoleClientPart", method: GET, path: "/console/sdk/:folder/:file", action: anyone, class: reads, handle: (*call).consoleClient},
		{name: "redirectToConsole", method: GET, path: "/console", action: anyone, class: reads, handle: (*call).redirectToConsole},
		{name: "welcome", method: GET, path: "/", action: anyone, class: reads, handle: (*call).welcome},
	}
}
