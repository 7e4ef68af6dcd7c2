package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// partBytes is the memory that an upload takes. S3 allows 10,000 parts.
	partBytes = 16 << 20
	// stallTimeout is how long a request may make no progress.
	stallTimeout = 20 * time.Second
	// uploadRateMin adds time for the size of an upload, in bytes per second.
	uploadRateMin = 100 << 10
	// abortTimeout limits the removal of an unfinished upload, which may delay a stop.
	abortTimeout = time.Second
)

// bucket is a Store in S3. Each body is sent whole with its signed hash, because some stores refuse
// chunked or unsigned ones.
type bucket struct {
	client       minio.Core
	name, prefix string
	encryption   encrypt.ServerSide // nil leaves it to the bucket
}

// openBucket uses the library's transport if transport is nil.
func openBucket(location string, access Access, transport http.RoundTripper) (Store, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(location, bucketScheme), "/")
	if strings.Contains(name, ":") && strings.Contains(location, "@") { // the location appears in logs
		return nil, fmt.Errorf("want %sBUCKET/PREFIX without keys; put those into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", bucketScheme)
	}
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, fmt.Errorf("want %sBUCKET/PREFIX: %w", bucketScheme, err)
	}
	if access.Endpoint == "" {
		return nil, errors.New("a bucket needs backup-endpoint, the URL of its service, such as https://s3.eu-west-1.amazonaws.com")
	}
	endpoint, err := url.Parse(strings.TrimSuffix(access.Endpoint, "/"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.String() != endpoint.Scheme+"://"+endpoint.Host {
		return nil, errors.New("backup-endpoint: want https://host or http://host:port, without a bucket or a password")
	}
	keys, err := access.credentials()
	if err != nil {
		return nil, err
	}
	lookup, err := bucketLookup(access.URLStyle, endpoint.Hostname())
	if err != nil {
		return nil, err
	}
	encryption, err := serverSideEncryption(access.Encryption)
	if err != nil {
		return nil, err
	}
	client, err := minio.New(endpoint.Host, &minio.Options{
		Creds: keys, Secure: endpoint.Scheme == "https", Region: access.Region, BucketLookup: lookup, Transport: transport, MaxRetries: 3,
	})
	if err != nil {
		return nil, fmt.Errorf("backup-endpoint: %w", err)
	}
	// The library prefers Amazon's dual-stack hosts, which a firewall or a private network may lack.
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack."))
	return &bucket{client: minio.Core{Client: client}, name: name, prefix: strings.Trim(prefix, "/"), encryption: encryption}, nil
}

func serverSideEncryption(setting string) (encrypt.ServerSide, error) {
	switch setting {
	case "":
		return nil, nil
	case "AES256":
		return encrypt.NewSSE(), nil
	}
	match := kmsSetting.FindStringSubmatch(setting)
	if match == nil || strings.HasPrefix(strings.ToLower(match[2]), "dsse") { // a mistyped method is no key
		return nil, fmt.Errorf("backup-encryption %q is unknown; use AES256, aws:kms, aws:kms:dsse, or one of the last two with :KEY", setting)
	}
	keyed, err := encrypt.NewSSEKMS(match[2], nil)
	return kmsEncryption{ServerSide: keyed, method: match[1]}, err
}

// kmsSetting matches a method of encryption with KMS, and an optional key.
var kmsSetting = regexp.MustCompile(`^(aws:kms(?::dsse)?)(?::(.+))?$`)

// kmsEncryption requests a given method, because the library knows only aws:kms.
type kmsEncryption struct {
	encrypt.ServerSide
	method string
}

// Marshal implements encrypt.ServerSide.
func (e kmsEncryption) Marshal(h http.Header) {
	e.ServerSide.Marshal(h)
	h.Set(encrypt.SseGenericHeader, e.method)
}

func bucketLookup(style, host string) (minio.BucketLookupType, error) {
	switch style {
	case "", "auto":
		if strings.HasPrefix(host, "cos.") && strings.HasSuffix(host, ".myqcloud.com") { // Tencent COS
			return minio.BucketLookupDNS, nil
		}
		return minio.BucketLookupAuto, nil
	case "path":
		return minio.BucketLookupPath, nil
	case "host":
		if net.ParseIP(host) != nil {
			return 0, errors.New("backup-url-style host needs a name in backup-endpoint, not an IP address")
		}
		return minio.BucketLookupDNS, nil
	}
	return 0, fmt.Errorf("backup-url-style %q is unknown; use auto, path or host", style)
}

// credentials uses exactly one source. The library's chain of sources would hide errors, and
// continue as an anonymous caller.
func (a Access) credentials() (*credentials.Credentials, error) {
	switch {
	case a.Keys.ID != "" && a.Keys.Secret != "":
		return credentials.NewStaticV4(a.Keys.ID, a.Keys.Secret, a.Keys.SessionToken), nil
	case a.InstanceRole && a.Keys == Keys{}:
		return credentials.NewIAM(""), nil
	}
	return nil, errors.New("a bucket needs both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, or else backup-instance-role")
}

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

// Put implements Store.
func (b *bucket) Put(ctx context.Context, name string, content io.Reader) error {
	var part bytes.Buffer
	if err := readPart(&part, content); err != nil {
		return err
	}
	if part.Len() == partBytes {
		return b.putParts(ctx, b.key(name), &part, content)
	}
	ctx, cancel := withUploadTimeout(ctx, part.Len())
	defer cancel()
	md5Sum, sha256Sum := checksums(part.Bytes())
	_, err := b.client.PutObject(ctx, b.name, b.key(name), bytes.NewReader(part.Bytes()), int64(part.Len()), md5Sum, sha256Sum,
		minio.PutObjectOptions{
			DisableContentSha256: true, // this turns off only the chunked signature
			ServerSideEncryption: b.encryption,
		})
	return err
}

// putParts uploads a large file, whose first part has been read.
func (b *bucket) putParts(ctx context.Context, key string, part *bytes.Buffer, rest io.Reader) (err error) {
	begin, cancel := withUploadTimeout(ctx, 0)
	defer cancel()
	id, err := b.client.NewMultipartUpload(begin, b.name, key, minio.PutObjectOptions{ServerSideEncryption: b.encryption})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			abort, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
			defer cancel()
			_ = b.client.AbortMultipartUpload(abort, b.name, key, id) // report the first error
		}
	}()
	var parts []minio.CompletePart
	for part.Len() > 0 {
		sent, err := b.putPart(ctx, key, id, len(parts)+1, part.Bytes())
		if err != nil {
			return err
		}
		parts = append(parts, sent)
		if err := readPart(part, rest); err != nil {
			return err
		}
	}
	end, cancel := withUploadTimeout(ctx, partBytes) // a service may take minutes to join the parts
	defer cancel()
	_, err = b.client.CompleteMultipartUpload(end, b.name, key, id, parts, minio.PutObjectOptions{})
	return err
}

func (b *bucket) putPart(ctx context.Context, key, id string, number int, content []byte) (minio.CompletePart, error) {
	ctx, cancel := withUploadTimeout(ctx, len(content))
	defer cancel()
	options := minio.PutObjectPartOptions{DisableContentSha256: true}
	options.Md5Base64, options.Sha256Hex = checksums(content)
	sent, err := b.client.PutObjectPart(ctx, b.name, key, id, number, bytes.NewReader(content), int64(len(content)), options)
	return minio.CompletePart{PartNumber: number, ETag: sent.ETag}, err
}

func readPart(part *bytes.Buffer, from io.Reader) error {
	part.Reset()
	_, err := part.ReadFrom(io.LimitReader(from, partBytes))
	return err
}

// checksums returns the hashes for the headers of an upload. Buckets with Object Lock need the MD5.
func checksums(content []byte) (md5Base64, sha256Hex string) {
	short, long := md5.Sum(content), sha256.Sum256(content)
	return base64.StdEncoding.EncodeToString(short[:]), hex.EncodeToString(long[:])
}

func withUploadTimeout(ctx context.Context, bytes int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, stallTimeout+uploadTime(bytes))
}

func uploadTime(bytes int) time.Duration { return time.Duration(bytes/uploadRateMin) * time.Second }

// Get implements Store.
func (b *bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return b.getFrom(ctx, name, 0)
}

// getFrom opens a file after its first bytes.
func (b *bucket) getFrom(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	ctx, dog := newWatchdog(ctx)
	body, _, header, err := b.client.GetObject(ctx, b.name, b.key(name), options)
	if err != nil {
		defer dog.stop()
		if b.isMissing(ctx, name, err) {
			err = fmt.Errorf("%s: %w", name, fs.ErrNotExist)
		}
		return nil, err
	}
	if header.Get("Content-Range") != "" { // a server may ignore the range
		offset = 0
	}
	return skip(&watchedBody{body: body, dog: dog}, offset)
}

// Refusal returns the HTTP status with which a bucket has refused a request.
func Refusal(err error) (status int, refused bool) {
	response, refused := errors.AsType[minio.ErrorResponse](err)
	return response.StatusCode, refused
}

// isMissing reports whether a download has failed because the file does not exist. Some services, such
// as older versions of Ceph, deny access to a missing file if the keys may list only a prefix.
func (b *bucket) isMissing(ctx context.Context, name string, err error) bool {
	if code := minio.ToErrorResponse(err).Code; code != minio.AccessDenied {
		return code == minio.NoSuchKey
	}
	for info := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.key(name)}) {
		if info.Err != nil || info.Key == b.key(name) {
			return false
		}
	}
	return ctx.Err() == nil // the library ends a cancelled list without an error
}

// List implements Store.
func (b *bucket) List(ctx context.Context, folder string) ([]File, error) {
	var files []File
	if err := b.walk(ctx, folder, func(file File) { files = append(files, file) }); err != nil {
		return nil, err
	}
	return files, nil
}

func (b *bucket) walk(ctx context.Context, folder string, visit func(File)) error {
	ctx, dog := newWatchdog(ctx)
	defer dog.stop()
	// Each page is progress. It can be empty while a versioned bucket skips its delete markers.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: dog.feed})
	prefix := b.key(folder)
	if prefix != "" {
		prefix += "/"
	}
	for info := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix}) {
		if info.Err != nil {
			return cmp.Or(context.Cause(ctx), info.Err) // after a stall, the library says only "context canceled"
		}
		dog.feed()
		stored := info.LastModified
		if !stored.IsZero() && stored.Nanosecond() == 0 { // many services round it down
			stored = stored.Add(time.Second)
		}
		visit(File{Name: path.Base(info.Key), Bytes: info.Size, Stored: stored})
	}
	return context.Cause(ctx) // the library ends a cancelled list without an error
}

// Delete implements Store.
func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return b.client.RemoveObject(ctx, b.name, b.key(name), minio.RemoveObjectOptions{})
}

var errStalled = fmt.Errorf("the bucket has not answered for %v", stallTimeout)

// watchdog cancels a request that makes no progress for stallTimeout.
type watchdog struct {
	timer  *time.Timer
	cancel context.CancelCauseFunc
}

func newWatchdog(ctx context.Context) (context.Context, watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, watchdog{timer: time.AfterFunc(stallTimeout, func() { cancel(errStalled) }), cancel: cancel}
}

func (w watchdog) feed() { w.timer.Reset(stallTimeout) }

func (w watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

type watchedBody struct {
	body io.ReadCloser
	dog  watchdog
}

// Read implements io.Reader. The time between two reads does not count as a stall.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.dog.feed()
	defer b.dog.timer.Stop()
	return b.body.Read(p)
}

// Close implements io.Closer.
func (b *watchedBody) Close() error {
	defer b.dog.stop()
	return b.body.Close()
}
