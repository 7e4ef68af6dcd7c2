//go:build linux

package shipped

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"tally/client"
	"tally/jepsen-lite/history"
)

// The clients, and the routes from them to the nodes.
const (
	Go         = "go"
	JavaScript = "js"

	Direct  = "direct"
	Nginx   = "nginx"
	HAProxy = "haproxy"
)

// Node has the addresses of a node for clients.
type Node struct{ URL, Redis string }

// Config describes the applications.
type Config struct {
	// Dir is the folder of the run, after CopySource.
	Dir   string
	Nodes []Node
	// Libraries has Go or JavaScript, and Routes has Direct, Nginx or HAProxy. Each library uses each
	// route.
	Libraries, Routes []string
	Recorder          *history.Recorder
	Seed              uint64
}

// Suite has the applications of one run, with their proxies.
type Suite struct {
	config    Config
	beats     *beats
	nodeJS    *nodeJS // nil without JavaScript
	proxies   []*proxy
	libraries []library
	tasks     []*task

	cutClients []*jsClient

	changes atomic.Int64 // number of changes begun
	ending  atomic.Bool  // consumers no longer pause
}

// Open starts the proxies and creates the clients, which send nothing yet. The nodes must be ready.
func Open(ctx context.Context, config Config) (*Suite, error) {
	s := &Suite{config: config, beats: &beats{nodes: config.Nodes, now: config.Recorder.Now}}
	if err := s.open(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Suite) open(ctx context.Context) (err error) {
	if slices.Contains(s.config.Libraries, JavaScript) {
		if s.nodeJS, err = startNodeJS(sourceDir(s.config.Dir), s.config.Dir+"/logs/nodejs.log"); err != nil {
			return err
		}
	}
	for _, route := range s.config.Routes {
		if route == Direct {
			err = s.addDirect(ctx)
		} else {
			err = s.addProxied(ctx, route)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addDirect adds applications that begin with each node.
func (s *Suite) addDirect(ctx context.Context) error {
	var urls []string
	for _, node := range s.config.Nodes {
		urls = append(urls, node.URL)
	}
	for i := range urls {
		users, err := s.newUsers(ctx, Direct, i, slices.Concat(urls[i:], urls[:i]), []string{socket, stream, poll})
		if err != nil {
			return err
		}
		for _, u := range users {
			s.addApplication(u)
		}
	}
	if err := s.addCutClient(ctx, Direct, urls); err != nil {
		return err
	}
	return s.addTenants(ctx, urls)
}

// audienceSize is the number of clients behind a proxy that only hold a live query.
const audienceSize = 24

// addProxied adds applications and an audience. Each has its own process of the proxy, because short
// requests would show the proxy that a node is back. For the same reason, the audience does not poll.
func (s *Suite) addProxied(ctx context.Context, route string) error {
	first := len(s.proxies)
	number := first / 2 // so that the applications behind the proxies differ
	for _, crowd := range []struct {
		count      int
		transports []string
		add        func(user)
	}{
		{1, []string{socket, stream, poll}, s.addApplication},
		{audienceSize / len(s.config.Libraries), []string{socket, stream}, s.addViewer},
	} {
		p, err := startProxy(ctx, s.config, route, len(s.proxies)+1)
		if err != nil {
			return err
		}
		s.proxies = append(s.proxies, p)
		for range crowd.count {
			users, err := s.newUsers(ctx, route, number, []string{p.url}, crowd.transports)
			if err != nil {
				return err
			}
			for _, u := range users {
				crowd.add(u)
			}
			number++
		}
	}
	return s.addCutClient(ctx, route, []string{s.proxies[first].url})
}

// newUsers creates one client of each library. The number and the seed choose one of the transports.
func (s *Suite) newUsers(ctx context.Context, route string, number int, endpoints, transports []string) (users []user, err error) {
	var options []client.Option
	if route != Direct {
		options = append(options, client.WithoutDiscovery()) // a failover would hide the proxy's faults
	}
	for _, name := range s.config.Libraries {
		var l library
		reads := readsInARow
		if name == Go {
			l, err = newGoClient(endpoints, options...)
		} else {
			transport := transports[(uint64(number)+s.config.Seed)%uint64(len(transports))]
			name += "-" + transport
			reads = 1 // all JavaScript clients share one thread
			l, err = newJSClient(ctx, s.nodeJS, endpoints, transport)
		}
		if err != nil {
			return nil, err
		}
		s.libraries = append(s.libraries, l)
		users = append(users, user{name: fmt.Sprintf("%s/%s-%d", name, route, number+1), route: route, library: l, readsInARow: reads})
	}
	return users, nil
}

func (s *Suite) addApplication(u user) {
	s.addTask(u, "changes", (*task).change)
	s.addTask(u, "reads", (*task).read)
	s.addTask(u, "watch", (*task).watch)
	s.addTask(u, "consumer", (*task).consume).consumes = true
	pausing := s.addTask(u, "pausing-consumer", (*task).consume)
	pausing.consumes, pausing.pauses = true, true
	s.addViewer(u)
}

func (s *Suite) addViewer(u user) { s.addTask(u, "live", (*task).live) }

func (s *Suite) addTask(u user, name string, run func(*task, context.Context)) *task {
	u.name += "/" + name
	t := &task{user: u, suite: s, run: run, random: rand.New(rand.NewPCG(s.config.Seed, uint64(len(s.tasks))))}
	s.tasks = append(s.tasks, t)
	return t
}

// Run runs the applications until ctx ends, and returns when every change has its outcome. It
// returns the recorder's error, if any.
func (s *Suite) Run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { s.beats.run(ctx) })
	for _, t := range s.tasks {
		running.Go(func() { t.run(t, ctx) })
	}
	running.Wait()
	return s.config.Recorder.Err()
}

// Close ends the clients and the proxies. It returns an error if a process has ended by itself.
func (s *Suite) Close() error {
	var errs []error
	for _, l := range s.libraries {
		errs = append(errs, l.close())
	}
	if s.nodeJS != nil {
		errs = append(errs, s.nodeJS.close())
	}
	for _, p := range s.proxies {
		errs = append(errs, p.close())
	}
	return errors.Join(errs...)
}
