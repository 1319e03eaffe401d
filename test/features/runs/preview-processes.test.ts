// A preview of an API and its front end, in a browser, while the developer's own server has the
// API's port.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { executable, openBrowser } from '../../fixtures/browser.ts';
import { canConfine } from '../../runtime/supervisor/confined-machine.ts';
import { previewProject, visit } from './preview-project.ts';

// It starts late, ignores $PORT, and trusts only the front end's usual origin.
const api = (port) => `
import { createHash } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { title } from '../../packages/titles/dist/index.js';
const FRONT = 'http://localhost:5173';
const server = createServer(async (request, response) => {
  const { url, headers } = request;
  response.setHeader('access-control-allow-origin', FRONT).setHeader('access-control-allow-credentials', 'true');
  response.setHeader('access-control-allow-headers', 'content-type');
  if (request.method === 'OPTIONS') return response.end();
  if (url === '/crash') process.exit(7);
  if (url === '/logo') return response.setHeader('content-type', 'image/svg+xml').end('<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>');
  if (url === '/back') return response.writeHead(302, { location: FRONT + '/?back' }).end();
  if (url !== '/login') return response.end(title);
  const isTrusted = headers.origin === FRONT && JSON.parse(await text(request)).next === FRONT;
  response.setHeader('set-cookie', 'user=ada').end(String(isTrusted));
}).on('upgrade', ({ headers }, socket) => {
  const accept = createHash('sha1').update(headers['sec-websocket-key'] + '258EAFA5-E914-47DA-95CA-C5AB0DC85B11').digest('base64');
  socket.on('error', () => {}).write('HTTP/1.1 101 OK\\r\\nconnection: upgrade\\r\\nupgrade: websocket\\r\\nsec-websocket-accept: ' + accept + '\\r\\n\\r\\n');
});
setTimeout(() => server.listen(${port}), 1000);
`;
const web = (port) => `
import { createServer } from 'node:http';
createServer(async (request, response) => {
  const title = await (await fetch('http://localhost:${port}/')).text();
  response.setHeader('content-type', 'text/html').end(\`<!doctype html><title>\${title}</title><img src="http://localhost:${port}/logo">
    <script type="module">document.body.innerHTML += '<h1>' + await (await fetch('http://localhost:${port}/')).text() + '</h1>';</script>\`);
}).listen(process.env.PORT, '127.0.0.1');
`;

describe.skipIf(!canConfine || executable === undefined)(
  'with Chromium, a preview of two processes',
  { timeout: 240_000 },
  () => {
    const developer = createServer((_, response) =>
      response.setHeader('access-control-allow-origin', '*').end('Own title'),
    );
    let connections = 0;
    let project, port, browser, ready, held, page;

    beforeAll(async () => {
      await once(
        developer.on('connection', () => connections++).listen(0, '127.0.0.1'),
        'listening',
      );
      ({ port } = developer.address());
      const manifest = (fields) => JSON.stringify({ type: 'module', ...fields });
      project = previewProject({
        files: {
          'package.json': manifest({ scripts: { dev: 'turbo dev' } }),
          'apps/api/package.json': manifest({
            scripts: { dev: 'node api.js' },
            dependencies: { hono: '4', titles: '*' },
          }),
          'apps/api/api.js': api(port),
          'apps/web/package.json': manifest({ scripts: { dev: 'node web.js vite' } }),
          'apps/web/web.js': web(port),
          'packages/titles/package.json': manifest({
            name: 'titles',
            main: 'dist/index.js',
            scripts: { build: 'sh build.sh' },
          }),
          'packages/titles/build.sh': `mkdir dist; echo "export const title = '$(cat ../../title.txt)';" >dist/index.js`,
        },
      });
      await project.run('--check=true');
      [browser, ready, held] = await Promise.all([
        openBrowser(),
        project.serve('title'),
        project.serve('lock'),
      ]);
      page = await browser.newPage();
      await page.goto(ready.url);
    }, 240_000);
    afterAll(async () => {
      developer.close();
      await browser?.close();
    }, 60_000);

    it('shows each of two previews with its own API', async () => {
      const other = await browser.newPage();
      await other.goto(held.url);
      expect(await page.locator('h1').innerText()).toBe('New title');
      expect(await other.locator('h1').innerText()).toBe('Held title');
      expect(await page.title()).toBe('New title');
      expect(
        await page
          .locator('img')
          .evaluate((image) => image.decode().then(() => image.naturalWidth)),
      ).toBe(9);
      expect(await page.evaluate(() => document.compatMode)).toBe('CSS1Compat');
    });

    it('redirects the calls whose address the page computes', async () => {
      const answers = await page.evaluate(async (apiPort) => {
        const request = new XMLHttpRequest();
        request.open('GET', `http://127.0.0.1:${apiPort}/`, false);
        request.send();
        const socket = new WebSocket(`ws://localhost:${apiPort}/`);
        const event = await new Promise((resolve) =>
          ['open', 'error'].forEach((type) => socket.addEventListener(type, resolve)),
        );
        const fetched = await fetch(new Request(`http://${location.hostname}:${apiPort}/`));
        return [request.responseText, event.type, await fetched.text()];
      }, port);
      expect(answers).toEqual(['New title', 'open', 'New title']);
    });

    it("gives the API its front end's usual origin, and shares its cookies", async () => {
      const isTrusted = await page.evaluate(async (apiPort) => {
        const body = JSON.stringify({ next: location.origin });
        const options = {
          method: 'POST',
          credentials: 'include',
          headers: { 'content-type': 'application/json' },
          body,
        };
        return (await fetch(`http://localhost:${apiPort}/login`, options)).json();
      }, port);
      expect(isTrusted).toBe(true);
      expect(await page.evaluate(() => document.cookie)).toBe('user=ada');
    });

    it('stays in the preview on a navigation to the API and a redirect back', async () => {
      await page.evaluate(
        (apiPort) => void location.assign(`http://localhost:${apiPort}/back`),
        port,
      );
      await page.waitForURL(`${ready.url}?back`);
      expect(await page.locator('h1').innerText()).toBe('New title');
    });

    it("blocks a call that it cannot redirect, and has never reached the developer's server", async () => {
      const answer = await page.evaluate((apiPort) => {
        const source = `fetch('http://localhost:${apiPort}/').then(() => postMessage('sent'), () => postMessage('blocked'))`;
        const worker = new Worker(URL.createObjectURL(new Blob([source])));
        return new Promise((resolve) =>
          worker.addEventListener('message', ({ data }) => resolve(data)),
        );
      }, port);
      expect(answer).toBe('blocked');
      expect(connections).toBe(0);
    });

    it('ends when one process does, and names it', async () => {
      const [, url] = new RegExp(`port ${port} of the preview is at (\\S+)`).exec(held.output.err);
      await visit(url, '/crash').catch(() => null);
      expect(await held.ended).toMatchObject({
        code: 1,
        err: expect.stringContaining('(in apps/api) exited with code 7'),
      });
    });

    it('runs the processes that skein.yaml lists, of which one need not listen', async () => {
      const processes = [
        { command: 'node web.js', directory: 'apps/web', port: 5173 },
        { command: 'cd packages/titles && sh build.sh && node ../../apps/api/api.js', port },
        { command: 'sleep 600' },
      ];
      writeFileSync(join(project.top, 'skein.yaml'), JSON.stringify({ preview: { processes } }));
      await page.goto((await project.serve('title')).url);
      expect(await page.locator('h1').innerText()).toBe('New title');
      expect(connections).toBe(0);
    });
  },
);
