// Package tallyjs makes /tally.js: the HTML elements, and the parts of the JavaScript client that they
// need, as one module. It is bundled when it is first requested, so the repository has only sources
// and building Tally needs no Node.js.
package tallyjs

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/evanw/esbuild/pkg/api"

	"tally/sdk"
)

// Script is the module, as text and compressed.
type Script struct{ Plain, Gzip []byte }

// Bundle returns the script of a node. needsTokens says whether visitors must become guests.
func Bundle(needsTokens bool) (Script, error) {
	entry := fmt.Sprintf(`import { define } from './js/src/elements/index.js'
		define(new URL('.', import.meta.url).href, %t)`, needsTokens)
	result := api.Build(api.BuildOptions{
		Stdin:             &api.StdinOptions{Contents: entry, Sourcefile: "tally.js"},
		AbsWorkingDir:     "/", // the directory of the process may be unreadable
		Plugins:           []api.Plugin{{Name: "embedded", Setup: readEmbedded}},
		Bundle:            true,
		Format:            api.FormatESModule,
		Target:            api.ES2022,
		MinifyWhitespace:  true,
		MinifyIdentifiers: true,
		MinifySyntax:      true,
	})
	if len(result.Errors) > 0 {
		return Script{}, fmt.Errorf("bundle tally.js: %s", result.Errors[0].Text)
	}
	plain := result.OutputFiles[0].Contents
	compressed, err := compress(plain)
	return Script{Plain: plain, Gzip: compressed}, err
}

// readEmbedded makes esbuild read every module from the program, and none from the disk.
func readEmbedded(build api.PluginBuild) {
	const namespace = "sdk"
	build.OnResolve(api.OnResolveOptions{Filter: ".*"}, func(args api.OnResolveArgs) (api.OnResolveResult, error) {
		folder := "."
		if args.Namespace == namespace {
			folder = path.Dir(args.Importer)
		}
		return api.OnResolveResult{Path: path.Join(folder, args.Path), Namespace: namespace}, nil
	})
	build.OnLoad(api.OnLoadOptions{Filter: ".*", Namespace: namespace}, func(args api.OnLoadArgs) (api.OnLoadResult, error) {
		source, err := fs.ReadFile(sdk.JavaScript, args.Path)
		return api.OnLoadResult{Contents: new(string(source))}, err
	})
}

func compress(plain []byte) ([]byte, error) {
	var out bytes.Buffer
	writer, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = writer.Write(plain)
	err = errors.Join(err, writer.Close())
	return out.Bytes(), err
}
