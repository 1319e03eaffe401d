// Drives the console in Chromium. Open it once per file, in `beforeAll`. With SKEIN_SCREENSHOTS
// naming a directory, it writes pictures.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { AXE, executable, openBrowser } from '../../fixtures/browser.ts';
import { eventually } from '../../support/poll.ts';

export const noChromium = executable === undefined;
export type ConsolePage = Awaited<ReturnType<typeof openConsole>>;

const TIMEOUT_MS = 60_000;
const DESKTOP = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };
const SHOTS = process.env.SKEIN_SCREENSHOTS;

/**
 * `hold` and `fail` spare `/server`, so that the frame is drawn. `cut` also ends the open streams.
 */
type Fault = 'hold' | 'fail' | 'cut' | '';

/**
 * Runs in the page. Wrapping `fetch` is cheaper than Playwright's routing, and can end a stream
 * that is already open.
 */
function injectFaults() {
  const real = fetch;
  let cut = new AbortController();
  let changed = Promise.withResolvers();
  globalThis.setFault = (fault) => {
    sessionStorage.setItem('fault', fault);
    if (fault === 'cut') cut.abort();
    cut = cut.signal.aborted ? new AbortController() : cut;
    changed.resolve();
    changed = Promise.withResolvers();
  };
  globalThis.fetch = async (url, init = {}) => {
    const faultOf = () => sessionStorage.getItem('fault');
    const isData = typeof url === 'string' && url.startsWith('api/v1/') && url !== 'api/v1/server';
    if (isData) while (faultOf() === 'hold') await changed.promise;
    if (faultOf() === 'cut') throw new TypeError('Failed to fetch');
    if (isData && faultOf() === 'fail') {
      return Response.json({ code: 'storage', detail: 'the planted failure' }, { status: 500 });
    }
    return real(url, {
      ...init,
      signal: AbortSignal.any([cut.signal, ...(init.signal ? [init.signal] : [])]),
    });
  };
  document.addEventListener('securitypolicyviolation', (event) =>
    console.error(`CSP: ${event.violatedDirective}`),
  );
}

/**
 * `url` is the address that the server prints. `close` fails if the page logged an error or broke
 * its security policy.
 */
export async function openConsole(url: string, contextOptions = {}) {
  const browser = await openBrowser();
  const context = await browser.newContext({
    viewport: DESKTOP,
    colorScheme: 'light',
    reducedMotion: 'reduce',
    ...contextOptions,
  });
  context.setDefaultTimeout(TIMEOUT_MS);
  await context.addInitScript(injectFaults);
  const page = await context.newPage();
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(error.stack ?? error.message));
  page.on('console', (message) => {
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) {
      errors.push(message.text());
    }
  });
  const { origin } = new URL(url);
  let hasCheckedStates = false;

  /** Polls until the check passes, but gives up at the first error of the page. */
  async function until(check: () => Promise<unknown>) {
    await eventually(async () => errors.length > 0 || (await check()), {
      timeout: TIMEOUT_MS,
      interval: 50,
    });
    expect(errors).toEqual([]);
  }
  const count = (selector: string) => page.locator(selector).count();
  const appears = (selector: string) =>
    until(async () => expect(await count(selector), selector).toBeGreaterThan(0));
  const hash = () => page.evaluate(() => location.hash);

  /** Waits until the elements of `selector` show the text. */
  const see = (text: string | RegExp, selector = 'body') =>
    until(async () =>
      expect((await page.locator(selector).allInnerTexts()).join('\n')).toMatch(text),
    );

  async function setFault(fault: Fault) {
    await page.evaluate(
      (name) => (globalThis.setFault(name), dispatchEvent(new Event('online'))),
      fault,
    );
  }

  async function setTheme(theme: 'light' | 'dark') {
    await page.emulateMedia({ colorScheme: theme });
    await appears(`html[data-theme=${theme}]`);
  }

  /** Fails on any violation of axe-core's rules, or of the named ones. */
  async function axe(...rules: string[]) {
    if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(AXE);
    const violations = await page.evaluate(async (only) => {
      const result = await globalThis.axe.run({
        resultTypes: ['violations'],
        ...(only.length > 0 && { runOnly: only }),
      });
      return result.violations.map(
        ({ id, nodes: [node] }) => `${id}: ${node.html.slice(0, 200)} ${node.failureSummary}`,
      );
    }, rules);
    expect(violations).toEqual([]);
  }

  async function shot(name: string) {
    if (SHOTS === undefined) return;
    mkdirSync(SHOTS, { recursive: true });
    await page.screenshot({ path: join(SHOTS, `${name}.png`) });
  }

  /**
   * Nothing is cut off: neither the page nor a table, a dialog or a side panel scrolls sideways.
   */
  async function fits() {
    const tooWide = () =>
      page.evaluate(() =>
        [...document.querySelectorAll('html, .table, dialog[open], .side')]
          .filter((one) => one.scrollWidth > one.clientWidth + 1)
          .map(
            (one) =>
              `${one.ariaLabel ?? one.tagName}: ${one.scrollWidth} of ${one.clientWidth} pixels`,
          ),
      );
    await expect.poll(tooWide, { timeout: 15_000 }).toEqual([]);
  }

  /**
   * Checks what is on screen now, such as a dialog or an empty state: both themes, and a phone's
   * width.
   */
  async function checkScreen(name: string) {
    await fits();
    await axe();
    await shot(name);
    await setTheme('dark');
    await axe('color-contrast');
    await shot(`${name}-dark`);
    await page.setViewportSize(PHONE);
    await fits();
    if (SHOTS !== undefined) await axe();
    await shot(`${name}-phone`);
    await setTheme('light');
    await shot(`${name}-phone-light`);
    await page.setViewportSize(DESKTOP);
  }

  async function settled() {
    await appears('#main .view');
    await until(async () =>
      expect(await page.locator('.view .load:not([data-state=ready])').allInnerTexts()).toEqual([]),
    );
  }

  /** Opens a view without reloading the page. */
  async function goto(path: string) {
    await page.evaluate(async (to) => {
      if (location.hash === to) return;
      await new Promise(
        (resolve) => (
          addEventListener('hashchange', resolve, { once: true }),
          (location.hash = to)
        ),
      );
    }, `#${path}`);
  }

  /**
   * Loads a view by its deep link, and takes it through loading, an error, the loaded view and a
   * lost connection.
   */
  async function checkView(
    path: string,
    { name, shows }: { name: string; shows: string | RegExp },
  ) {
    const checkState = async (state: string) => {
      if (hasCheckedStates) return; // the same components draw them in every view
      await axe();
      await shot(`${name}-${state}`);
    };
    await page.evaluate(
      (to) => (globalThis.setFault('hold'), history.replaceState(null, '', to)),
      `#${path}`,
    );
    try {
      await page.reload();
      await appears('.view [data-state=loading]');
      await checkState('loading');
      await setFault('fail');
      await see('the planted failure', '.view');
      await checkState('error');
      await setFault('');
      await see(shows, '.view');
      await settled();
      expect((await hash()).split('?')[0]).toBe(`#${path.split('?')[0]}`);
      await checkScreen(name);
      await setFault('cut');
      await see('Disconnected', '.lost');
      await see(shows, '.view');
      await checkState('disconnected');
      hasCheckedStates = true;
    } finally {
      await setFault('');
    }
    await appears('.connection[data-state=connected]');
    await settled();
  }

  /** Opens another address of the server, such as `api.urlAs('viewer')`, and then a view. */
  async function signIn(address: string, path = '') {
    await page.goto('about:blank');
    await page.goto(
      path === '' ? address : address.replace('#', `#${path}${path.includes('?') ? '&' : '?'}`),
    );
    await appears('#main, .gate form, .gate a');
  }

  await signIn(url);
  return {
    page,
    context,
    origin,
    errors,
    until,
    see,
    hash,
    goto,
    signIn,
    settled,
    setFault,
    axe,
    shot,
    checkScreen,
    checkView,
    /** Clicks a button of the open dialog, or else of the page or of `within`. */
    async press(name: string, within = 'body') {
      const scope = (await count('dialog[open]')) > 0 ? 'dialog[open]' : within;
      await page.locator(scope).getByRole('button', { name, exact: true }).click();
    },
    async close() {
      await browser.close();
      expect(errors).toEqual([]);
    },
  };
}
