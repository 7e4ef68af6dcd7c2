// The HTML elements in Chromium: on a local cluster, and on the server of docs/using/tutorial.md.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import http from 'node:http'
import { test } from 'node:test'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'
import { codeIn } from './manual.js'
import { OneServer } from './oneserver.js'

async function serve(t, pages) {
  const site = http.createServer((request, response) =>
    response.writeHead(200, { 'Content-Type': 'text/html; charset=utf-8' }).end(`<!doctype html><html lang="en">${pages[request.url] ?? ''}`))
  await once(site.listen(0, '127.0.0.1'), 'listening')
  t.after(() => site.close().closeAllConnections())
  return `http://localhost:${site.address().port}`
}

async function startBrowser(t) {
  const browser = await launch('--ignore-certificate-errors') // Caddy's CA is made for this test
  t.after(() => browser.close())
  return async () => {
    const page = await (await browser.newContext()).newPage()
    page.on('pageerror', (error) => assert.fail(error))
    return page
  }
}

const button = (page, name, pressed) => page.getByRole('button', { name, pressed, exact: true })

test('the like button on a local cluster', skipFor(missingForBrowser()), async (t) => {
  const cluster = await Cluster.start('--nodes', '1')
  t.after(() => cluster.end())
  const set = (group, counters) => fetch(`${cluster.nodes.n1}/v1/groups/${group}/counters`,
    { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ counters }) })
  await set('room', { likes: 13, views: 12345 })
  const [html] = codeIn('docs/using/javascript.md', 'html', 'Try it on your machine').map((code) => code.replace('http://127.0.0.1:8102', cluster.nodes.n1))
  const site = await serve(t, { '/': `${html}<tally-count group="room" counter="views"></tally-count><tally-like group="new" label="Clap"></tally-like><tally-count group="my post" counter="views"></tally-count>` })
  const newVisitor = await startBrowser(t)
  const [ann, bob] = [await newVisitor(), await newVisitor()]
  const warning = ann.waitForEvent('console', (message) => message.text().includes("tally increase 'my post' views=0"))
  await Promise.all([ann.goto(site), bob.goto(site)])

  await button(ann, 'Like 13', false).waitFor()
  assert.ok((await button(ann, 'Like 13', false).boundingBox()).height >= 24, 'the button is too small for a finger')
  const phone = await (await ann.context().browser().newContext({ isMobile: true, viewport: { width: 360, height: 700 } })).newPage()
  await phone.goto(site)
  assert.equal(await phone.evaluate('innerWidth'), 360)
  await phone.close()
  await ann.keyboard.press('Tab')
  await ann.keyboard.press('Space')
  await button(ann, 'Like 14', true).waitFor()
  await button(bob, 'Like 14', false).waitFor()
  await ann.getByTitle('12,345').getByText('12K').waitFor()

  await warning
  await button(bob, 'Clap 0', false).click() // creates the counter
  await button(ann, 'Clap 1', false).waitFor()

  await ann.locator('tally-like').first().evaluate((element) => element.setAttribute('group', 'new'))
  await button(ann, 'Like 1', false).waitFor()
  await ann.reload()
  await button(ann, 'Like 14', true).click()
  await button(bob, 'Like 13', false).waitFor()
})

test('from an empty server to likes, and back from its backup', skipFor(missingForBrowser()), async (t) => {
  const server = await OneServer.prepare(t)
  const [start, publish, build, restore] = [
    '7. Start the node and HTTPS', '9. Publish the page', "Create the counters in the site's build", 'If the server is lost',
  ].map((heading) => codeIn('docs/using/tutorial.md', 'sh', heading)[0])
  const [findNode, packSettings] = codeIn('docs/using/tutorial.md', 'sh', '8. Back up every night')
  const backUp = [findNode, ...codeIn('docs/operating/production.md', '', '5. Back up every night'), packSettings].join('')
  const [startTimer] = codeIn('docs/operating/backup.md', '', 'Every night')
  const [tags] = codeIn('docs/using/tutorial.md', 'html').map((code) => server.local(code))
  const posts = Array.from({ length: 50 }, (_, i) => `<p><tally-like group=post:müll-${i}></tally-like> likes`).join('')
  const pages = { '/': `<p>${tags}<p>The end`, '/all': tags + posts, '/new': tags.replaceAll('hello', 'new') }
  const site = await serve(t, pages)

  const token = await server.run(start)
  await server.run(backUp)
  const password = () => server.run('grep ^RESTIC_PASSWORD= /etc/tally/backup.env')
  const firstPassword = await password()
  await server.run(backUp)
  assert.equal(await password(), firstPassword, 'repeating the step has replaced the password')
  assert.equal(await server.run(`{ ${publish}} >/dev/null; tally get live:1 open`), '1')
  server.write('public/index.html', pages['/all'])
  await server.run(`TALLY_TOKEN=${token}\n${build}`)
  const slug = 'я'.repeat(70)
  server.write('public/long.html', `<tally-like group="post:${slug}"></tally-like>`)
  await assert.rejects(server.run(`TALLY_TOKEN=${token}\n${build}`), { stderr: new RegExp(`post:${slug}: .*at most 128`) })
  await server.run('rm public/long.html')
  assert.equal(await server.run("curl -s -o /dev/null -w '%{http_code}' https://likes.example.org/metrics"), '404')

  const newVisitor = await startBrowser(t)
  const [ann, bob] = [await newVisitor(), await newVisitor()]
  let letScriptLoad
  const scriptMayLoad = new Promise((resolve) => (letScriptLoad = resolve))
  await ann.route('**/tally.js', (route) => scriptMayLoad.then(() => route.continue()), { times: 1 })
  await ann.goto(site, { waitUntil: 'commit' })
  await ann.getByText('The end').waitFor()
  const layout = () => ann.evaluate(() => [...document.querySelectorAll('p, tally-like, tally-count')].map((element) => {
    const { x, width, bottom } = element.getBoundingClientRect()
    return element.tagName === 'P' ? bottom : [x, width]
  }))
  const before = await layout()
  letScriptLoad()
  await button(ann, 'Like 0', false).click()
  await ann.locator('tally-count').getByText('1', { exact: true }).waitFor()
  assert.deepEqual(await layout(), before, 'the page has shifted')

  await Promise.all([bob.waitForEvent('console', (message) => message.text().includes('tally increase post:new likes=0')), bob.goto(`${site}/new`)])
  assert.equal(await bob.getByRole('button').count(), 0, 'a counter that visitors cannot create has no button')

  await bob.goto(`${site}/all`)
  await button(bob, 'Like 1', false).waitFor()
  await button(bob, 'Like 0', false).nth(49).waitFor()
  await ann.locator('tally-count').getByText('2', { exact: true }).waitFor()

  await server.run(`TALLY_TOKEN=${token}\n${build}\nsystemctl start tally-backup.service`)
  await server.run(`systemctl stop tally\nrm -r /etc/tally/* /etc/systemd/system/* /var/lib/tally /var/lib/tally-backup/*\n${restore}`)
  await server.run(start)
  await server.run(`${startTimer}systemctl start tally-backup.service`)
  await ann.reload()
  await button(ann, 'Like 1', true).waitFor()
  await ann.locator('tally-count').getByText('3', { exact: true }).waitFor()

  // A refused click is taken back, and the visitor is not shown the reason.
  await server.run("sed -i '/post:.*contribute/d' /etc/tally/rules.yaml\nsystemctl restart tally")
  await button(ann, 'Like 1', true).click()
  await ann.getByRole('status').getByText('Your click was not saved.').waitFor({ state: 'attached' })
  await button(ann, 'Like 1', true).waitFor()
  assert.doesNotMatch(await ann.locator('body').ariaSnapshot(), /rule/)
})
