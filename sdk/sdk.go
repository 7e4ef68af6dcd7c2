// Package sdk embeds the JavaScript client, for the console.
package sdk

import "embed"

// JavaScript has the modules of the client in js/src.
//
//go:embed js/src/*.js js/src/batching js/src/calls js/src/identity js/src/pagequeue js/src/requests js/src/subscribe js/src/transport
var JavaScript embed.FS
