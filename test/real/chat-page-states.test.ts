/**
 * The starter's chat page in Chromium, when the network, the session, the model or the staff get in
 * the way.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { serve } from '@hono/node-server';
import { chatHandler } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { runCli } from '../features/fleet/places.ts';
import { newHome, opened } from '../features/fleet/running-fleets.ts';
import { modelServer, shop } from '../features/fleet/llm/model-server.ts';
import { SDKS } from '../features/fleet/llm/sdks.ts';
import { executable, openBrowser } from '../fixtures/browser.ts';

const POLLING = { timeout: 30_000, interval: 50 };
const PAGE = readFileSync(join(import.meta.dirname, '../../examples/chat/chat.html'));
const POLICY =
  '@approval("a manager decides") forbid (principal, action == Action::"skein.intent.tool.v1", resource);';
const BOTH = ['one', 'You said: one', 'two', 'You said: two'];

describe.skipIf(executable === undefined)(
  'with Chromium, the chat page',
  { timeout: 90_000 },
  () => {
    let browser;
    beforeAll(async () => (browser = await openBrowser()) && undefined, 120_000);
    afterAll(() => browser.close());

    async function openChat({ script = shop, policy } = {}) {
      const { url, requests } = await modelServer(script);
      const support = SDKS[0].chatAgent(url, {
        refund: { needsApproval: true, execute: () => 'refunded' },
      });
      const home = newHome();
      const app = await opened(fleet({ name: 'shop', agents: [support], policy }), { home });
      const session = { user: 'ann' };
      const handler = chatHandler(app, support, { user: () => session.user });
      const respond = (request) =>
        request.url.includes('/api/')
          ? handler(request)
          : new Response(PAGE, { headers: { 'content-type': 'text/html' } });
      const server = serve({
        fetch: respond,
        hostname: '127.0.0.1',
        port: 0,
        overrideGlobalObjects: false,
      });
      await once(server, 'listening');

      const page = await browser.newPage();
      const errors = [];
      page.on('pageerror', (error) => errors.push(error));
      onTestFinished(async () => {
        await page.close();
        server.close().closeAllConnections();
        expect(errors).toEqual([]);
      });
      await Promise.all([
        page.waitForResponse(/stream$/),
        page.goto(`http://127.0.0.1:${server.address().port}/`),
      ]);

      const press = (name) => page.getByRole('button', { name }).first().click();
      const input = page.getByLabel('Message');
      const say = async (text) => {
        await input.fill(text);
        await press('Send');
      };
      const shows = (selector, texts) =>
        expect.poll(() => page.locator(selector).allTextContents(), POLLING).toEqual(texts);
      const waiting = async () => {
        await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
        return (await app.approvals())[0].id;
      };
      const shot = (name) =>
        process.env.SKEIN_SCREENSHOTS &&
        page.screenshot({ path: join(process.env.SKEIN_SCREENSHOTS, `${name}.png`) });
      return { app, home, page, requests, session, input, press, say, shows, waiting, shot };
    }

    it('marks messages as unsent while offline, and then sends each once, in order', async () => {
      const { page, requests, say, shows } = await openChat();
      await page.context().setOffline(true);
      await say('one');
      await say('two');
      await shows('.user .note', ['Not sent yet', 'Not sent yet']);

      await page.context().setOffline(false);

      await shows('article p, .note', BOTH);
      expect(requests).toHaveLength(2);
      await page.reload();
      await shows('article p, .note', BOTH);
    });

    it('neither loses nor doubles messages whose responses are lost, also across a reload', async () => {
      const { page, requests, say, shows } = await openChat();
      await page.route('**/api/chat', (route) =>
        route
          .fetch()
          .then(() => route.abort())
          .catch(() => {}),
      );
      await say('one');
      await say('two');
      await expect.poll(() => requests, POLLING).toHaveLength(1);

      await page.reload();
      await page.unroute('**/api/chat');

      await shows('article p, .note', BOTH);
      expect(requests).toHaveLength(2);
    });

    it('does not let a queued message withdraw the request of the one before it', async () => {
      const { page, press, say, shows } = await openChat();
      await page.context().setOffline(true);
      await say('refund A');
      await say('two');
      await page.context().setOffline(false);

      await press('Approve');

      await shows('article p, .note', [
        'refund A',
        'refund {"order":"A"}: done',
        'The tool said: refunded',
        'two',
        'You said: two',
      ]);
    });

    it('withdraws a request when the user writes on instead', async () => {
      const { page, say, shows } = await openChat();
      await say('refund A');
      await shows('article button', ['Approve', 'Reject']);

      await say('two');

      await shows('article p', [
        'refund A',
        'refund {"order":"A"}: not finished',
        'two',
        'You said: two',
      ]);
      expect(await page.locator('article button').count()).toBe(0);
    });

    it.each([
      ['approve', {}, 'done'],
      ['reject', {}, 'rejected by a reviewer'],
      ['reject', { tellUser: true }, 'rejected by a reviewer: "too late"'],
    ])("follows an operator's decision to %s with %j", async (decision, options, state) => {
      const { app, page, say, shows, waiting } = await openChat();
      await say('refund A');
      await shows('article button', ['Approve', 'Reject']);

      await app[decision](await waiting(), { by: 'brenda', comment: 'too late', ...options });

      await shows('.tool span', [state]);
      await page.getByText('The tool said').waitFor();
      await shows('#status', ['']);
    });

    it('says that staff have to decide, and offers no buttons', async () => {
      const { app, page, say, shows, waiting } = await openChat({ policy: POLICY });
      await say('refund A');

      await shows('#status', ['Waiting for a member of our team to decide.']);
      expect(await page.locator('article button').count()).toBe(0);
      await app.approve(await waiting());
      await shows('.tool span', ['done']);
    });

    it.each([
      ['over the limit', 9 * 2 ** 20, /not sent.*up to 8 MB/],
      ['that the server refuses', 0, /not sent.*"scan.txt" is empty/],
    ])('keeps the text and a file %s in the form', async (_, bytes, problem) => {
      const { page, input, press, say, shows } = await openChat();
      const picker = page.getByLabel('Files');
      await picker.setInputFiles({
        name: 'scan.txt',
        mimeType: 'text/plain',
        buffer: Buffer.alloc(bytes),
      });
      await say('one');

      await shows('#problem', [expect.stringMatching(problem)]);
      await shows('article', []);
      expect(await input.inputValue()).toBe('one');
      expect(await picker.inputValue()).toContain('scan.txt');
      await picker.setInputFiles([]);
      await press('Send');
      await shows('article p', ['one', 'You said: one']);
    });

    it('says that the user is signed out, and keeps the message until they are back', async () => {
      const { page, session, input, press, say, shows } = await openChat();
      session.user = null;
      await say('one');
      await shows('#problem', [expect.stringContaining('You are signed out')]);

      await page.reload();
      await shows('#status', [expect.stringContaining('You are signed out')]);
      expect(await input.inputValue()).toBe('one');

      session.user = 'ann';
      await press('Send');
      await shows('article p, .note', ['one', 'You said: one']);
    });

    it('holds back the messages behind a refused one', async () => {
      const { page, session, input, press, requests, say, shows, shot } = await openChat();
      await page.context().setOffline(true);
      await say('one');
      await say('two');
      session.user = null;
      await page.context().setOffline(false);

      await shows('.user .note', ['Not sentEdit', 'Not sentEdit']);
      await shot('chat-refused');
      await press('Edit');
      expect(await input.inputValue()).toBe('one');
      expect(requests).toHaveLength(0);
    });

    it('shows that a model hangs, and stops its answer', async () => {
      const { press, say, shows } = await openChat({
        script: () => ({ text: 'Let me think', hold: new Promise(() => {}) }),
      });
      await say('one');

      await shows('#status', ['Answering…']);
      await shows('#status', [expect.stringContaining('taking longer than usual')]);
      await press('Stop');
      await shows('.assistant .note', ['Stopped.']);
      await shows('#status', ['']);
    });

    it.each([
      ['halt', ['resume', 'halt/1']],
      ['freeze', ['thaw', 'all']],
    ])(
      'shows a %s without its reason, also after a reload, and answers afterwards',
      async (stop, lift) => {
        const { home, page, say, shows, shot } = await openChat();
        expect((await runCli([stop, '--reason', 'a leak', '--home', home])).code).toBe(0);
        await say('one');
        await say('two');
        await shows('#status', [expect.stringContaining('The assistant is paused')]);

        await page.reload();
        await shows('#status', [expect.stringContaining('The assistant is paused')]);
        await shows('article p, .note', ['one', 'two', 'Not sent yet']);
        await shot(`chat-${stop}`);
        expect(await page.textContent('main')).not.toContain('leak');

        expect((await runCli([...lift, '--yes', '--home', home])).code).toBe(0);
        await shows('article p, .note', BOTH);
      },
    );

    it('says that an answer has failed, without a cause or a command', async () => {
      const { page, say, shows } = await openChat({ script: () => ({ status: 401 }) });
      await say('one');

      await shows('.assistant .note', ['The answer failed.']);
      expect(await page.textContent('main')).not.toMatch(/skein|dlq|secret/);
    });
  },
);
