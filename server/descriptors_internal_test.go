package server

import (
	"testing"

	"tally/internal/replication/peer"
)

func TestPortsLeaveFileDescriptorsForTheNode(t *testing.T) {
	for _, test := range []struct {
		files      uint64
		clientsMax int
		want       connectionLimits
	}{
		{256, 0, connectionLimits{clients: 86, peers: 42, spare: 48}},
		{300, 0, connectionLimits{clients: 115, peers: 57, spare: 48}},
		{300, 50, connectionLimits{clients: 50, peers: 57, spare: 113}},
		{300, 5000, connectionLimits{clients: 115, peers: 57, spare: 48}},
		{1 << 20, 0, connectionLimits{clients: 1<<20 - descriptorsReserved - peer.DefaultConnectionsMax, peers: peer.DefaultConnectionsMax, spare: 48}},
		{1<<64 - 1, 5000, connectionLimits{clients: 5000, peers: peer.DefaultConnectionsMax, spare: 1<<30 - descriptorsReserved - peer.DefaultConnectionsMax - 5000 + 48}}, // no limit
	} {
		got, err := shareDescriptors(test.files, test.clientsMax)
		if err != nil || got != test.want {
			t.Errorf("%d files, at most %d clients: %+v, error %v; want %+v", test.files, test.clientsMax, got, err, test.want)
		}
	}
	if limits, err := shareDescriptors(descriptorsMin-1, 0); err == nil {
		t.Errorf("with hardly any files: %+v", limits)
	}
}
