// The reference's example for browsers, in a page of another origin than the API.
import { createServer } from 'node:http';
import { build } from 'esbuild';
import { describe, expect, it, onTestFinished } from 'vitest';
import { listen } from '../../../src/platform/index.ts';
import { executable, openBrowser } from '../../fixtures/browser.ts';
import { blockOf, blocksOf, scratchProject } from '../../manual/examples.ts';

const guide = blocksOf('docs/reference/http-api.md#browsers');

describe.skipIf(executable === undefined)('with Chromium, a page with a user token', () => {
  it('calls and streams from a listed origin, and from no other', async () => {
    const bodies = { '/': '<!doctype html><body><script type="module" src="/page.js"></script>' };
    const server = createServer(({ url }, response) =>
      response
        .writeHead(200, { 'content-type': url === '/page.js' ? 'text/javascript' : 'text/html' })
        .end(bodies[url]),
    );
    const site = await listen(server, 0, '127.0.0.1');
    onTestFinished(() => site.close());
    const listed = site.address.replace('127.0.0.1', 'localhost');
    const project = scratchProject({ files: blocksOf('docs/guides/fleets.md') });
    project.write(guide);
    project.write({
      'access.yaml': blockOf(guide, { file: 'access.yaml' }).text.replace(
        'http://localhost:3000',
        listed,
      ),
      'print.ts': "import { tokenFor } from './token.ts';\nconsole.log(await tokenFor('ada'));",
    });
    const running = project.start('exec skein up fleet.ts --listen 0 --access access.yaml');
    const [api] = await running.waitFor(/http:[^"]+/);
    const token = (bodies['/token'] = (await project.run('node print.ts')).stdout.trim());
    const code = blockOf(guide, { file: 'page.ts' }).text.replace('http://127.0.0.1:4100', api);
    const stdin = {
      contents: `${code}globalThis.client = client;`,
      resolveDir: project.directory,
      loader: 'ts',
    };
    const bundle = await build({ stdin, bundle: true, format: 'esm', write: false });
    bodies['/page.js'] = bundle.outputFiles[0].text;

    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(listed);
    await page.getByText('Hello, Ada!').waitFor({ timeout: 60_000 });
    const messages = `${api}/api/v1/fleets/hello/messages`;
    const ends = await page.evaluate(async (url) => {
      const { id } = await globalThis.client.send('greet', { name: 'Bo' }, 'a key');
      const source = new EventSource(url.replace('ID', id));
      const { data } = await new Promise((resolve, reject) => {
        source.addEventListener('end', resolve);
        source.addEventListener('error', reject);
      });
      source.close();
      return [JSON.parse(data), ...(await Array.fromAsync(globalThis.client.stream(id)))];
    }, `${messages}/ID/stream?access_token=${token}`);
    expect(ends).toEqual([0, 1].map(() => ({ type: 'end', state: 'completed' })));

    const status = (url, bearer) =>
      page.evaluate(
        ([to, authorization]) =>
          fetch(to, { headers: { authorization } }).then(
            (response) => response.status,
            () => 'blocked',
          ),
        [url, `Bearer ${bearer}`],
      );
    expect(await status(`${messages}/unknown`, token)).toBe(404);
    expect(await status(messages, token)).toBe('blocked');
    expect(await status(`${messages}/unknown`, project.read('.skein/api.token').trim())).toBe(
      'blocked',
    );
    await page.goto(`${site.address}/token`);
    expect(await status(`${messages}/unknown`, token)).toBe('blocked');
    await running.stop();
  });
});
