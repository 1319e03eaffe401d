/**
 * The chat examples and the starter in Chromium, with their servers killed during an approval and
 * in mid-answer.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../src/features/runs/workspace/io/index.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { modelServer, shop } from '../features/fleet/llm/model-server.ts';
import { team } from '../features/fleet/llm/supervisor.ts';
import { executable, openBrowser } from '../fixtures/browser.ts';
import { BIN } from '../support/cli.ts';
import { matrix } from '../seeds.ts';

const POLLING = { timeout: 60_000, interval: 100 };
const CHECKOUT = join(import.meta.dirname, '../..');
const CHAT_MODEL = join(process.env.SKEIN_TEST_MODELS ?? '', 'chat/model.gguf');
const hasModel =
  existsSync(CHAT_MODEL) && spawnSync('llama-server', ['--version']).error === undefined;
const ANSWER = 'The tool said: Order <i>A-17</i> is refunded.';

/**
 * The second call, which answers after the refund, stops after two words that its repetition does
 * not have.
 */
const interrupted = (body, number) =>
  number === 2 ? { text: 'Discard these words', hold: new Promise(() => {}) } : shop(body);

async function application(file, cwd, env) {
  const [PORT, SKEIN_HOME] = [String(await freePort()), newHome()];
  const url = `http://127.0.0.1:${PORT}`;
  let [child, output] = [null, ''];
  const kill = async () => child.kill('SIGKILL') && (await once(child, 'close'));
  const start = async () => {
    const { PATH, TMPDIR, XDG_RUNTIME_DIR, NODE_COMPILE_CACHE } = process.env;
    const own = { PATH, TMPDIR, XDG_RUNTIME_DIR, NODE_COMPILE_CACHE, PORT, SKEIN_HOME, ...env };
    child = spawn(process.execPath, [file], {
      cwd,
      env: own,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    child.stdout.on('data', (chunk) => (output += chunk));
    const status = async () => (await fetch(`${url}/api/chat/none/stream`)).status;
    await expect.poll(status, { timeout: 60_000, interval: 100 }).toBe(204);
  };
  onTestFinished(kill);
  await start();
  return { url, kill, start, refunds: () => output.match(/^refunded/gm)?.length ?? 0 };
}

function starterProject() {
  const cwd = newHome();
  mkdirSync(join(cwd, 'node_modules'));
  for (const name of ['ai', 'zod', '@ai-sdk', '@hono']) {
    symlinkSync(join(CHECKOUT, 'node_modules', name), join(cwd, 'node_modules', name));
  }
  symlinkSync(CHECKOUT, join(cwd, 'node_modules/skein'));
  writeFileSync(join(cwd, 'package.json'), '{ "type": "commonjs" }');
  const argv = [BIN, 'init', '--chat'];
  const init = () => spawnSync(process.execPath, argv, { cwd }).status;
  return { cwd, init };
}

async function llamaServer() {
  const port = await freePort();
  const args = `--host 127.0.0.1 --port ${port} -c 2048 -np 1 -t 1 --temp 0 -n 48 --jinja`.split(
    ' ',
  );
  const files = [
    '-m',
    CHAT_MODEL,
    '--chat-template-file',
    join(import.meta.dirname, 'chat-template.jinja'),
  ];
  const server = spawn('llama-server', [...files, ...args], { stdio: 'ignore' });
  onTestFinished(() => void server.kill('SIGKILL'));
  await expect
    .poll(async () => (await fetch(`http://127.0.0.1:${port}/health`)).status, {
      timeout: 120_000,
      interval: 200,
    })
    .toBe(200);
  return `http://127.0.0.1:${port}/v1`;
}

async function refundThroughCrashes(page, app, requests) {
  const texts = () => page.locator('.assistant p:not(.tool)').allTextContents();
  const say = async (text) => {
    await page.getByLabel('Message').fill(text);
    await page.getByRole('button', { name: 'Send' }).click();
  };
  await say('refund <i>A-17</i>');
  await page.getByRole('button', { name: 'Approve' }).waitFor();
  await app.kill();
  await app.start();
  await page.reload();
  await page.getByRole('button', { name: 'Approve' }).click();
  await expect.poll(texts, POLLING).toEqual(['Discard these ']);
  await app.kill();
  await app.start();
  await expect.poll(texts, POLLING).toEqual([ANSWER]);
  expect(app.refunds()).toBe(1);
  expect(requests.length).toBe(3);
  expect(requests[2]).toEqual(requests[1]);

  await say('thanks');
  await expect.poll(texts, POLLING).toEqual([ANSWER, 'You said: thanks']);
  await page.reload();
  await expect
    .poll(() => page.locator('article p:not(.tool)').allTextContents(), POLLING)
    .toEqual(['refund <i>A-17</i>', ANSWER, 'thanks', 'You said: thanks']);
  expect(await page.locator('article i').count()).toBe(0);
  expect(requests.length).toBe(4);
}

describe.skipIf(executable === undefined)('with Chromium', () => {
  let browser;
  beforeAll(async () => (browser = await openBrowser()) && undefined, 120_000);
  afterAll(() => browser.close());

  async function newPage() {
    const page = await browser.newPage();
    onTestFinished(() => page.close());
    page.setDefaultTimeout(60_000);
    return page;
  }

  async function useChatPage(app) {
    const entryPoints = [join(CHECKOUT, 'examples/ai-sdk/page.jsx')];
    const { outputFiles } = await build({
      entryPoints,
      bundle: true,
      format: 'esm',
      jsx: 'automatic',
      write: false,
    });
    const page = await newPage();
    await page.route(`${app.url}/page.js`, (route) =>
      route.fulfill({ contentType: 'text/javascript', body: outputFiles[0].text }),
    );
    await page.route(`${app.url}/`, (route) =>
      route.fulfill({
        contentType: 'text/html',
        body: '<script type="module" src="/page.js"></script>',
      }),
    );
    await page.goto(app.url);
    return page;
  }

  it("shows a sub-agent's text while it is written, and approves its tool after a crash", async () => {
    const script = (body, number) =>
      number === 2 ? { text: 'Discard these words', hold: new Promise(() => {}) } : team(body);
    const { url } = await modelServer(script);
    const app = await application(join(CHECKOUT, 'examples/ai-sdk/supervisor.ts'), newHome(), {
      MODEL_URL: url,
    });
    const page = await useChatPage(app);
    const texts = () => page.locator('.assistant p').allTextContents();
    await page.getByLabel('Message').fill('refund A-17');
    await page.getByRole('button', { name: 'Send' }).click();
    await expect.poll(texts, POLLING).toEqual(['Discard these ']);
    await app.kill();
    await app.start();

    await expect.poll(texts, POLLING).toEqual(['I will check A-17 now.']);
    expect(app.refunds()).toBe(0);
    await page.getByRole('button', { name: 'Approve' }).click();
    const report = 'Billing reports: Order A-17 is refunded.';
    const answer = ['I will check A-17 now.', report, `Lead reports: ${report}`];
    await expect.poll(texts, POLLING).toEqual(answer);
    await page.reload();
    await expect.poll(texts, POLLING).toEqual(answer);
    expect(app.refunds()).toBe(1);
  });

  it.each(matrix(['ai-sdk', 'openai-agents']))(
    'useChat ends with the exact text and one refund after two crashes of examples/%s',
    async (name) => {
      const { url, requests } = await modelServer(interrupted);
      const app = await application(join(CHECKOUT, 'examples', name, 'chat.ts'), newHome(), {
        MODEL_URL: url,
      });
      const page = await useChatPage(app);
      const sent = [];
      page.on('request', (request) => request.method() === 'POST' && sent.push(request.postData()));
      await refundThroughCrashes(page, app, requests);
      expect(sent.at(-1)).not.toContain('A-17');
    },
  );

  it('the page of skein init --chat recovers from crashes, and also runs on its scripted model', async () => {
    const { cwd, init } = starterProject();
    expect(init()).toBe(0);
    expect(init()).toBe(2);
    expect(readFileSync(join(cwd, 'package.json'), 'utf8')).toBe('{ "type": "commonjs" }');
    expect(readdirSync(cwd).toSorted()).toEqual([
      '.gitignore',
      'chat.html',
      'chat.mts',
      'node_modules',
      'package.json',
      'scripted-model.mts',
    ]);

    const { url, requests } = await modelServer(interrupted);
    const app = await application('chat.mts', cwd, { MODEL_URL: url });
    const page = await newPage();
    await page.goto(app.url);
    await refundThroughCrashes(page, app, requests);

    const scripted = await application('chat.mts', cwd, {});
    await page.goto(scripted.url);
    await page.getByLabel('Message').fill('Please refund order A-17');
    await page.getByRole('button', { name: 'Send' }).click();
    await page.getByRole('button', { name: 'Reject' }).click();
    await page.getByText(/The refund tool answered: .*rejected/).waitFor();
    expect(scripted.refunds()).toBe(0);
  });

  it.skipIf(!hasModel)(
    'the starter sends a file to a trained model and approves its call, across reloads and kills (needs llama-server)',
    async () => {
      const { cwd, init } = starterProject();
      expect(init()).toBe(0);
      const app = await application('chat.mts', cwd, { MODEL_URL: await llamaServer() });
      const page = await newPage();
      const shown = () => page.locator('article p').allTextContents();
      await page.goto(app.url);
      await page.locator('form:not([inert])').waitFor();
      // Only the file names the order.
      await page.getByLabel('Files').setInputFiles({
        name: 'request.txt',
        mimeType: 'text/plain',
        buffer: Buffer.from('Refund order A-17'),
      });
      await page.getByRole('button', { name: 'Send' }).click();
      const approve = page.getByRole('button', { name: 'Approve' });
      await approve.waitFor();
      await page.reload();
      await approve.waitFor();
      await app.kill();
      await app.start();
      await approve.click();
      const chat = [
        'File: request.txt',
        'refund {"order":"A-17"}: done',
        expect.stringMatching(/A-17 is refunded\.$/),
      ];
      await expect.poll(shown, POLLING).toEqual(chat);
      await expect
        .poll(
          async () =>
            (await fetch(`${app.url}/api/chat/${page.url().split('#')[1]}/messages`)).json(),
          POLLING,
        )
        .toHaveLength(2);

      await app.kill();
      await app.start();
      await page.reload();
      await expect.poll(shown, POLLING).toEqual(chat);
      expect(app.refunds()).toBe(1);
    },
  );
});
