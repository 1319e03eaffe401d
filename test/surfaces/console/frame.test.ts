// The console's frame and components in a real browser, with the views of gallery.tsx.
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Type } from '../../../src/core/protocol/index.ts';
import { notFound } from '../../../src/surfaces/http/errors.ts';
import { PAGE, Page, paginate } from '../../../src/surfaces/http/pagination.ts';
import { route } from '../../../src/surfaces/http/route.ts';
import { SERVER_ROUTES } from '../../../src/surfaces/http/routes/server.ts';
import { type Api, startApi } from '../http/fixture.ts';
import { type ConsolePage, noChromium, openConsole } from './harness.ts';
import { bundleConsole } from '../../../tools/console/bundle.ts';

const items = new Set(['a/1 %', 'b', 'c', 'd', 'e', 'f', 'g']);
const comments: string[] = [];
const routes = [
  ...SERVER_ROUTES,
  route({
    id: 'listItems',
    method: 'GET',
    path: '/items',
    summary: 'List',
    role: 'viewer',
    live: 100,
    query: Type.Object({ ...PAGE, q: Type.Optional(Type.String()) }),
    response: Page(Type.Object({ id: Type.String() })),
    handle: ({ query }) =>
      paginate(
        [...items].filter((id) => id.includes(query.q ?? '')).map((id) => ({ id })),
        query,
        ({ id }) => [id],
      ),
  }),
  route({
    id: 'removeItem',
    method: 'POST',
    path: '/items/:id',
    summary: 'Remove',
    role: 'approver',
    params: Type.Object({ id: Type.String() }),
    body: Type.Object({ comment: Type.Optional(Type.String()) }),
    response: Type.Object({}),
    handle({ params, body }) {
      if (!items.delete(params.id)) throw notFound(`there is no item ${params.id}`);
      comments.push(body.comment);
      return {};
    },
  }),
];

describe.skipIf(noChromium)(
  "with Chromium, the console's application shell",
  { timeout: 120_000 },
  () => {
    let api: Api;
    let ui: ConsolePage;
    const ids = () => ui.page.locator('tbody td:first-child').allInnerTexts();
    const rowsAre = (...wanted: string[]) =>
      ui.until(async () => expect(await ids()).toEqual(wanted));
    const focusIs = (selector: string) =>
      ui.until(async () =>
        expect(
          await ui.page.evaluate((one) => document.activeElement.matches(one), selector),
          selector,
        ).toBe(true),
      );
    const type = async (...keys: string[]) => {
      for (const key of keys) await ui.page.keyboard.press(key);
    };

    beforeAll(async () => {
      const setup = (build) =>
        build.onResolve({ filter: /views\/index\.ts$/ }, () => ({
          path: join(import.meta.dirname, 'gallery.tsx'),
        }));
      const files = await bundleConsole({ plugins: [{ name: 'gallery', setup }] });
      const serveGallery = ({ app }) =>
        void app.get('/page/:name', (http) =>
          http.body(files.get(http.req.param('name')), 200, { 'Content-Type': 'text/javascript' }),
        );
      api = await startApi({ routes, mounts: [serveGallery] });
      ui = await openConsole(api.url);
    }, 120_000);
    afterAll(async () => {
      try {
        await ui?.close();
      } finally {
        await api?.close();
      }
    });

    it('opens the inbox, takes the token out of the address, and shows every state of a list', async () => {
      expect(await ui.hash()).toBe('#/inbox');
      await ui.checkView('/inbox', { name: 'shell-list', shows: '<img src=x onerror=alert(1)>' });
      await ui.see('2 d ago', 'time');
      await ui.see(/^7$/, '.rail .count');
    });

    it('keeps the page and the search in the address, and starts a new search on its first page', async () => {
      await ui.press('Next');
      await rowsAre('d', 'e', 'f');
      await ui.press('Next');
      await rowsAre('g');
      await ui.press('Previous');
      await rowsAre('d', 'e', 'f');
      await ui.page.reload();
      await rowsAre('d', 'e', 'f');
      await type('/', 'b', 'Enter');
      await rowsAre('b');
      await type('z', 'Enter');
      await ui.see('No items');
      await ui.checkScreen('shell-empty');
      await ui.page.goBack();
      await rowsAre('b');
      expect(await ui.page.inputValue('.search input')).toBe('b');
    });

    it('can be used with the keyboard alone', async () => {
      await type('Escape', 'g', 'r');
      await ui.see('Runs', '.view h1');
      await focusIs('main');
      await type('g', 'i');
      await rowsAre('a/1 %', 'b', 'c');
      await type('j', 'ArrowDown', 'k', 'Enter');
      await ui.see('a/1 %', '.view h1');
      expect(await ui.page.title()).toBe('a/1 % · Skein');
      await type('Escape', '?');
      await ui.see('Go to Runs', 'dialog');
      await ui.checkScreen('shell-help');
      await type('Escape');
      await focusIs('main');
      await ui.page.focus('.skip');
      await type('Enter');
      await focusIs('main');
      expect(await ui.hash()).toBe('#/inbox');
    });

    it('confirms an action with a comment, and shows a failure where it happened', async () => {
      await ui.press('Remove…', 'tr:nth-child(2)');
      await ui.page.keyboard.type('g r ?');
      await ui.checkScreen('shell-confirm');
      await ui.press('Remove');
      await ui.see('Removed', '.toasts');
      await rowsAre('a/1 %', 'c', 'd');
      expect(comments).toEqual(['g r ?']);
      await ui.press('Remove…', 'tr:nth-child(2)');
      items.delete('c');
      await rowsAre('a/1 %', 'd', 'e');
      await ui.press('Remove'); // still the item for which the dialog was opened
      await ui.see('there is no item c', 'dialog');
      await ui.press('Close');
      expect(items.has('d')).toBe(true);
    });

    it('draws a graph with cycles, a timeline and large values', async () => {
      await ui.checkView('/inbox/b?node=busy', { name: 'shell-detail', shows: 'a/1 %' });
      const left = async (name: string) =>
        (await ui.page.locator(`.node[title=${name}]`).boundingBox()).x;
      const [first, second, third] = await Promise.all(['ok', 'busy', 'bad'].map(left));
      expect(first < second && second < third).toBe(true);
      expect(await ui.page.locator('.graph path[stroke-dasharray]').count()).toBe(2);
      expect(await ui.page.getAttribute('.node[aria-current=true]', 'title')).toBe('busy');
      await ui.page.getByText('[100,000 items]').click();
      await ui.see('Show more (99,900 left)', '.json');
      const json = await ui.page.innerText('.json');
      expect(json).toContain('alert(1)>\\u202e');
      expect(json.length).toBeLessThan(5000);
      expect(await ui.page.locator('main img').count()).toBe(0);
    });

    it("updates more live values than the browser's connection limit, and closes its streams while the tab is hidden", async () => {
      items.add('0');
      await ui.see(/^(0\n){6}0$/, '.first');
      await ui.press('Retry');
      await ui.see('there is no item missing', '.page-head');
      const streams = new Set();
      api.server.on('request', (request, response) => {
        if (request.headers.accept === 'text/event-stream') {
          streams.add(response.once('close', () => streams.delete(response)));
        }
      });
      const setHidden = (value: boolean) =>
        ui.page.evaluate((hidden) => {
          Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
          document.dispatchEvent(new Event('visibilitychange'));
        }, value);
      for (const [hidden, open] of [
        [false, 3],
        [true, 0],
        [false, 3],
      ]) {
        await setHidden(hidden);
        await ui.until(async () => expect(streams.size).toBe(open));
      }
    });

    it('reconnects by itself when its connections break', async () => {
      const refuse = (socket) => socket.destroy();
      api.server.on('connection', refuse).closeAllConnections();
      await ui.see('Disconnected', '.lost');
      items.delete('0');
      api.server.off('connection', refuse);
      await ui.see(/^(a\/1 %\n){6}a\/1 %$/, '.first');
      await ui.see('live', '.connection');
    });

    it('isolates a view that fails to render, and reports an unknown page', async () => {
      await ui.page.getByRole('link', { name: 'Broken' }).click();
      await ui.page.getByText('could not draw').waitFor();
      await expect
        .poll(() => ui.errors.splice(0).join(), { timeout: 60_000 })
        .toContain('the planted fault');
      for (const path of ['/nowhere', '/inbox/%E0']) {
        await ui.goto(path);
        await ui.see('no such page');
      }
    });

    it('keeps a chosen theme, and disables what a role does not allow', async () => {
      await ui.press('Use the dark theme');
      await ui.signIn(api.urlAs('viewer'), '/inbox?q=d');
      await rowsAre('d');
      expect(await ui.page.getAttribute('html', 'data-theme')).toBe('dark');
      await ui.press('Use the light theme');
      await ui.see('ada viewer', '.person');
      await ui.page.getByRole('button', { name: 'Remove…', disabled: true }).press('Enter');
      await ui.see('This needs the approver role', '.toasts');
      expect(await ui.page.locator('dialog').count()).toBe(0);
    });

    it('returns to a deep link after the sign-in, and signs a new tab in', async () => {
      await ui.signIn(`${ui.origin}/#k=expired`, '/inbox?q=e');
      await ui.see('Sign in', 'h1');
      await ui.checkScreen('shell-sign-in');
      await ui.page.evaluate((url) => location.assign(url), api.url);
      await rowsAre('e');
      expect(await ui.hash()).toBe('#/inbox?q=e');
      const tab = await ui.context.newPage();
      await tab.goto(`${ui.origin}/#/inbox?q=f`);
      expect(await tab.innerText('tbody td')).toBe('f');
      await tab.close();
    });
  },
);
