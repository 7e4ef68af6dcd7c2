// Runs the server's commands of docs/using/tutorial.md in a directory, with the real tally, Caddy and restic.
// Only systemd and the user tally are imitated.

import { execFile, execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { Cluster, root } from './cluster.js'

// Caddy listens only on loopback, takes its certificate from a CA of its own, and installs that nowhere.
const CADDY_OPTIONS = `{
  admin off
  local_certs
  skip_install_trust
  auto_https disable_redirects
  default_bind 127.0.0.1
  servers {
    protocols h1 h2
  }
}
`

const FUNCTIONS = `
  chown() { :; }
  runuser() { shift 3; "$@"; }
  stop() { [ ! -e "$HOME/$1.pid" ] || { kill "$(cat "$HOME/$1.pid")" 2>/dev/null; flock "$HOME/$1.lock" rm "$HOME/$1.pid"; } }
  start() { (exec 9>"$HOME/$1.lock"; flock 9; "$@" >>"$HOME/$1.log" 2>&1 & echo $! >"$HOME/$1.pid"); }
  back_up() (
    set -a; . /etc/tally/backup.env
    cd /var/lib/tally-backup
    sed -n 's/^ExecStart=//p' /etc/systemd/system/tally-backup.service >job.sh
    bash -e job.sh
  )
  systemctl() {
    case "$*" in
      enable* | daemon-reload) return 0 ;;
      'start tally-backup.service') back_up; return ;;
    esac
    stop tally
    [ "$1" = restart ] || return 0
    start tally serve --config /etc/tally/tally.yaml
    [ -e "$HOME/caddy.pid" ] || start caddy run --config /etc/caddy/Caddyfile
    until curl -fs -o /dev/null https://likes.example.org/readyz/writes; do
      [ $SECONDS -lt 60 ] || { tail "$HOME"/*.log >&2; return 1; }
      sleep 0.1
    done
  }
`

export class OneServer {
  #directory
  #replacements

  constructor({ directory, environment }) {
    this.#directory = directory
    this.#replacements = [
      [/(?<=[\s<>:=])\/(etc|var|usr\/share)\//g, `${directory}/$1/`],
      ['s/likes.example.org/', 's/likes.example[.]org/'],
      ['likes.example.org', `localhost:${environment.TALLY_REDIS_PORT}`],
      [':8101', `:${environment.TALLY_HTTP_PORT}`],
      [':9101', `:${environment.TALLY_PEER_PORT}`],
      ['s3:s3.example.org/my-backups/nightly', `${directory}/repository`],
    ]
    const shipped = readFileSync(path.join(root, 'deploy/caddy/Caddyfile'), 'utf8')
    this.write('usr/share/tally/Caddyfile', CADDY_OPTIONS + shipped.replaceAll(':8101', `:${environment.TALLY_HTTP_PORT}`))
    for (const unit of ['tally-backup.service', 'tally-backup.timer']) this.write(`usr/share/tally/${unit}`, readFileSync(path.join(root, 'deploy/packages', unit), 'utf8'))
    for (const folder of ['etc/tally', 'etc/caddy', 'etc/systemd/system', 'var/lib/tally-backup']) mkdirSync(path.join(directory, folder), { recursive: true })
  }

  static async prepare(t) {
    const cluster = await Cluster.prepare() // only for its ports and its directory
    await promisify(execFile)('go', ['build', '-o', path.join(cluster.directory, 'tally'), './cmd/tally'], { cwd: root })
    const server = new OneServer(cluster)
    const stop = () => execFileSync('bash', ['-c', `${FUNCTIONS}stop tally; stop caddy`], server.#options)
    process.prependOnceListener('exit', stop)
    t.after(stop)
    return server
  }

  get #options() {
    const home = this.#directory
    return { cwd: home, env: { HOME: home, PATH: `${home}${path.delimiter}${process.env.PATH}`, CURL_CA_BUNDLE: `${home}/.local/share/caddy/pki/authorities/local/root.crt` } }
  }

  /** Replaces the paths, names and ports of the manual. */
  local(text) {
    return this.#replacements.reduce((result, [from, to]) => result.replaceAll(from, to), text)
  }

  write(name, text) {
    const file = path.join(this.#directory, name)
    mkdirSync(path.dirname(file), { recursive: true })
    writeFileSync(file, text)
  }

  async run(commands) {
    const { stdout } = await promisify(execFile)('bash', ['-euo', 'pipefail', '-c', this.local(FUNCTIONS + commands)], this.#options)
    return stdout.trim()
  }
}
