#!/usr/bin/env bash
# Builds the Dockerfile in a copy of this checkout, and runs the commands for containers in
# docs/operating/install.md there. It needs root. Docker Compose talks to Podman's engine, and
# Podman also stands in for the docker command. Nothing is pulled, because there is no network.
#
#   scripts/compose_test.sh RELEASE LAST    with the packages of this checkout and of the last release

set -eu
unset CDPATH "${!TALLY_@}" "${!COMPOSE_@}" "${!DOCKER_@}" "${!CONTAINER_@}"
cd "$(dirname "$0")/.."
. scripts/lib/tools.sh
. scripts/lib/manual.sh
. scripts/lib/isolate.sh
. scripts/lib/steps.sh
. scripts/lib/counting.sh
[ -e "${2:-}/SHA256SUMS" ] || { echo "run scripts/test.sh compose" >&2; exit 1; }
release=$1 last_release=$2

main() {
  mkdir "$work/clone"
  git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$work/clone"
  cd "$work/clone"
  start_engine
  make_go_image

  step "one command builds the image and starts three nodes"
  documented compose-start
  printed '"likes":1}' '^n3-'

  step "the README's requests work unchanged"
  quietly bash -ec "$(block first-requests | sed -n -e 's/^\$ curl/curl/p' -e '/^  /p'); wait"
  printed '"type":"increase","group":"room","key":"likes"'

  step "the image equals that of a release"
  mkdir dist
  cp "$release"/*_image.tar dist/tally_0.26.0_image.tar
  quietly skopeo copy oci-archive:dist/tally_0.26.0_image.tar docker-daemon:tally:0.26.0
  quietly diff <(describe_image tally:0.26.0) <(describe_image tally:local)

  step "the image of a release takes over the data, without an override file"
  documented compose-release-image
  all_nodes_run_the_release
  quietly docker compose exec n2 tally get room likes
  printed '^2$'
  quietly docker compose down --volumes

  count_through_faults
  back_up_and_restore
  run_application
  require_tokens
  keep_tokens
  quietly docker compose down --volumes
  run_single_containers
}

count_through_faults() {
  step "the Compose file runs the last release"
  quietly skopeo copy "oci-archive:$(echo "$last_release"/*_image.tar)" docker-daemon:tally:last
  quietly env TALLY_IMAGE=tally:last docker compose --file deploy/compose/compose.yaml up --detach --wait
  start_counting "$release" 127.0.0.1:8101,127.0.0.1:8102,127.0.0.1:8103
  counting_continues

  step "the count is exact through an upgrade, a killed leader and a restart of all nodes"
  documented compose-upgrade
  quietly docker compose ps --format '{{.Image}}'
  [ "$(grep -c tally:local "$work/out")" -eq 3 ] || fail "not all nodes were upgraded"
  ! runs_the_release n1 || fail "the build has not replaced the image of the release"
  await "n1 leads" docker compose exec n2 tally transfer-leader n1
  quietly docker compose kill n1
  counting_continues
  quietly docker compose start n1
  quietly docker compose kill
  quietly docker compose up --detach --wait
  stop_counting
}

back_up_and_restore() {
  step "a backup is restored, and a corrupt one deletes nothing"
  documented compose-backup
  mv tally.backup good.backup
  head -c -1 good.backup >tally.backup
  ! bash -c "$(block compose-restore)" >"$work/out" 2>&1 || fail "a corrupt backup was restored"
  all_nodes_have_total
  mv good.backup tally.backup
  quietly docker compose exec n1 tally increase load writes
  documented compose-restore
  all_nodes_have_total
}

# The tally command is the application, because it uses the Go client and reads TALLY_ENDPOINTS.
run_application() {
  step "an application in a fourth container fails over"
  quietly docker tag tally:local docker.io/library/my-app
  block compose-application >compose.override.yaml
  quietly docker compose run --rm -T app --timeout 2m increase room visits
  quietly docker compose kill n1
  quietly docker compose run --rm -T --no-deps app --timeout 2m increase room visits
  printed '^2$'
  rm compose.override.yaml
}

require_tokens() {
  step "the nodes keep running if sudo fails"
  block compose-token-settings >compose.override.yaml
  ! bash -c "sudo() { false; }; $(block compose-create-secret)" >"$work/out" 2>&1 || fail "the failure is hidden"
  await "n2 is ready" curl --silent --fail http://127.0.0.1:8102/readyz

  step "the nodes read a secret"
  documented compose-create-secret
  documented compose-use-token
  printed '^n3-'
  all_nodes_require_tokens

  step "a refused backup does not replace the last one"
  ! bash -c "$(block compose-backup)" >"$work/out" 2>&1 || fail "a backup needs no token"
  quietly "$work/tally" backup --check tally.backup
}

keep_tokens() {
  step "the image of a release keeps the tokens on, and later commands keep both"
  documented compose-release-image
  all_nodes_run_the_release
  all_nodes_require_tokens
  quietly docker compose down
  quietly docker compose up --detach --wait
  all_nodes_run_the_release
  all_nodes_require_tokens
}

all_nodes_require_tokens() {
  local port
  for port in 8101 8102 8103; do
    quietly curl --silent "http://127.0.0.1:$port/v1/groups/room/counters"
    printed '"status":401'
  done
}

all_nodes_run_the_release() {
  local node
  for node in n1 n2 n3; do runs_the_release $node || fail "$node does not run the release"; done
}

runs_the_release() { # $1: node
  quietly docker compose exec "$1" tally version
  grep -qF "$(basename "$release"/*_image.tar | cut -d _ -f 2)" "$work/out"
}

run_single_containers() {
  local variables
  step "one container serves the host"
  documented one-container
  quietly curl --silent -X POST http://localhost:8101/v1/groups/room/counters/likes/increase
  printed '"likes":1}'
  quietly docker rm --force tally

  step "the service of a CI job answers under its name"
  variables=$(block ci-service | sed -n 's/^ *\(TALLY_[A-Z_]*\): "\?\([^"]*\)"\?$/\1=\2/p')
  quietly docker network create job
  quietly docker run --detach --name tally --network job --env-file <(echo "$variables") tally:0.26.0
  quietly docker exec tally tally wait
  quietly docker run --rm --network job tally:0.26.0 -e tally:8101 --timeout 2m increase room likes
  printed '^1$'

  step "the image, which has no shell, sets the data of a volume aside"
  local offline=(docker run --rm --interactive --volume aside:/var/lib/tally tally:0.26.0)
  for _ in once twice; do
    quietly "${offline[@]}" restore - --copy --data-dir /var/lib/tally <tally.backup
    quietly "${offline[@]}" set-aside --data-dir /var/lib/tally
    printed '^moved to./var/lib/tally/old/'
  done

  step "the demo runs in the image"
  quietly docker run --rm --interactive tally:local demo --no-keys <<<$'wait 1s\nquit'
}

# describe_image prints how an image runs, and the owners and modes of its files.
describe_image() { # $1: image
  local root
  docker image inspect --format '{{with .Config}}{{json .User}} {{json .Env}} {{json .Entrypoint}} {{json .Cmd}}
    {{json .WorkingDir}} {{json .ExposedPorts}} {{json .Volumes}} {{json .StopSignal}}{{end}}' "$1"
  root=$(docker image mount "$1")
  find "$root" -mindepth 1 -printf '%P %y %m %U:%G\n' | sort
}

documented() { # $1: name of the block
  local commands
  commands=$(block "$1")
  quietly bash -euc "$commands"
}

print_logs() { docker compose logs --tail 15; }

# --- The engine --------------------------------------------------------------

start_engine() {
  mkdir "$work"/{bin,tmp,docker}
  echo "{}" >"$work/docker/config.json"
  export PATH=$work/bin:$PATH TMPDIR=$work/tmp DOCKER_CONFIG=$work/docker DOCKER_HOST=unix:///run/docker.sock
  export DOCKER_BUILDKIT=0 # Podman has a builder of its own
  export CONTAINERS_CONF=$work/engine.conf CONTAINERS_STORAGE_CONF=$work/storage.conf
  # shellcheck disable=SC2016 # for the script
  printf '%s\n' '#!/bin/sh' '[ "$1" = compose ] || exec podman "$@"' 'shift' 'exec docker-compose "$@"' >"$work/bin/docker"
  printf '%s\n' '#!/bin/sh' 'exec "$@"' >"$work/bin/sudo"
  chmod +x "$work"/bin/*

  mount -t tmpfs tmpfs /var/lib # Podman keeps caches there, wherever its storage is
  printf '%s\n' '[storage]' 'driver = "overlay"' 'graphroot = "/var/lib/containers/storage"' \
    'runroot = "/run/containers/storage"' >"$CONTAINERS_STORAGE_CONF"
  # The test may itself run in a container, where it can neither set nor raise limits.
  cat >"$CONTAINERS_CONF" <<END
containers.pids_limit = 0
containers.default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=$(ulimit -Hu | sed s/unlimited/-1/):$(ulimit -Hu | sed s/unlimited/-1/)"]
containers.log_driver = "k8s-file"
network.network_backend = "netavark"
network.network_config_dir = "$work/networks"
engine.runtime = "runc"
engine.cgroup_manager = "cgroupfs"
engine.events_logger = "file"
engine.image_copy_tmp_dir = "$TMPDIR"
END
  podman system service --time 0 "$DOCKER_HOST" >"$work/engine.log" 2>&1 &
  await "the engine listens" test -S /run/docker.sock
  check_health >/dev/null 2>&1 &
}

# check_health runs the containers' health checks, for which Podman would otherwise need systemd.
check_health() {
  while sleep 1; do
    podman ps --quiet --filter health=starting --filter health=unhealthy | xargs -r -n 1 podman healthcheck run || true
  done
}

# make_go_image stands in for the official image of Go, which is Debian with Go and root certificates.
# It also has the modules that the build downloads, as a proxy in a directory.
make_go_image() {
  local downloads
  downloads=$(go env GOMODCACHE)/cache/download
  mkdir -p "$work/modules/proxy"
  {
    go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}' ./cmd/tally | sort -u |
      xargs go mod download -json | sed -n 's,^\t"\(Info\|GoMod\|Zip\)": "'"$downloads"'/\([^"]*\)".*,\2,p'
    (cd "$downloads" && find . -name '*.mod')
  } | tar -c -C "$downloads" -T - | tar -x -C "$work/modules/proxy"
  tar -c -C "$debian_system/" --exclude={usr/share,./var,'./dev/*',src/cmd,testdata,'*_test.go'} . \
    -C "$(go env GOROOT)" --transform 's,^[^.],usr/local/go/&,S' VERSION go.env bin lib pkg src \
    -C / ./etc/ssl/certs/ca-certificates.crt -C "$work/modules" ./proxy |
    quietly podman import --change 'ENV PATH=/usr/local/go/bin:/usr/bin' --change 'ENV GOPATH=/go' \
      --change 'ENV GOPROXY=file:///proxy' --change 'ENV GOTOOLCHAIN=local' - "docker.io/library/$(sed -n 's/^FROM \(golang:[^ ]*\).*/\1/p' Dockerfile)"
}

isolate "$@"
main
